//! What an instance keeps across restarts, in a private directory of its own. The instance works without it. A save
//! that fails is shown in the status, and is tried again.

use autoscaler::Autoscaler;
use autoscaler::scaler::archive::Archive;
use autoscaler::scaler::journal;
use autoscaler::scaler::state::RETRY_PAUSE;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

pub(crate) const HISTORY: &str = "history.jsonl";
pub(crate) const REVISIONS: &str = "revisions.json";
pub(super) const HOLDS: &str = "holds.json";
const PROFILES: &str = "profiles.json";
/// A crash loses at most this much of the history.
const SAVE_EVERY: Duration = Duration::from_secs(30);
const SAVE_AGAIN: Duration = Duration::from_secs(1);

/// An instance's directory, if it has one. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    folder: Option<Arc<Mutex<Folder>>>,
    /// Why the last save has failed.
    error: watch::Sender<Option<String>>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug)]
struct Folder {
    path: PathBuf,
    /// Excludes other instances.
    lock: Option<File>,
    /// What [`State::store`] was given, by file name.
    documents: BTreeMap<&'static str, Document>,
    archive: Archive,
}

#[derive(Debug, Default)]
struct Document {
    content: Vec<u8>,
    is_saved: bool,
}

/// The directory of the instance that these absolute paths identify.
pub(crate) fn place(chosen: Option<&Path>, identity: &[PathBuf]) -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let usual = || variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")));
    let root = chosen.map(Path::to_owned).or_else(|| Some(usual()?.join("zeroscale")))?;
    let hash = stable_hash(identity.iter().flat_map(|path| path.as_os_str().as_bytes().iter().chain(&[0])));
    let stem: String = identity.first()?.file_stem()?.to_string_lossy().chars().take(40).collect();
    Some(root.join(format!("{stem}-{hash:016x}")))
}

/// FNV-1a, because the standard library's hash may change between releases.
pub(crate) fn stable_hash<'a>(bytes: impl IntoIterator<Item = &'a u8>) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    bytes.into_iter().fold(0xcbf2_9ce4_8422_2325, step)
}

impl State {
    /// Creates and locks a directory from [`place`]. `None` if another instance has it.
    pub(crate) fn open(path: Option<PathBuf>) -> Option<State> {
        let Some(path) = path else { return Some(State::default()) };
        let archive = Archive::new(path.join(HISTORY), path.join(PROFILES));
        let mut folder = Folder { path, lock: None, documents: BTreeMap::new(), archive };
        let state = State::default();
        match folder.claim() {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => return None,
            Err(error) => state.set_error(Some(folder.describe(&error))),
            Ok(()) => {}
        }
        Some(State { folder: Some(Arc::new(Mutex::new(folder))), ..state })
    }

    /// Why the state is not saved at present.
    pub(crate) fn error(&self) -> Option<String> {
        self.error.borrow().clone()
    }

    fn set_error(&self, error: Option<String>) {
        match (self.error.send_replace(error.clone()), error) {
            (None, Some(error)) => error!("{error}; trying again"),
            (Some(_), None) => info!("the history and the revisions are saved again"),
            _ => {}
        }
    }

    /// Runs a save on the blocking pool. Returns true if it has succeeded.
    async fn save(&self, save: impl FnOnce(&mut Folder) -> io::Result<()> + Send + 'static) -> bool {
        let Some(folder) = self.folder.clone() else { return true };
        let saved = tokio::task::spawn_blocking(move || {
            let mut folder = folder.lock();
            save(&mut folder).map_err(|error| folder.describe(&error))
        });
        let saved = saved.await.unwrap_or_else(|error| Err(error.to_string()));
        saved.map_err(|error| self.set_error(Some(error))).is_ok()
    }

    /// Returns once the file would survive a power cut. Content that has not changed is written only if it is lost.
    pub(crate) async fn store(&self, name: &'static str, value: &impl Serialize) {
        let content = match serde_json::to_vec(value) {
            Ok(content) => content,
            Err(error) => return error!(%error, "cannot save {name}"),
        };
        // Saves on the blocking pool may overtake each other.
        let _turn = self.turn.lock().await;
        self.save(move |folder| {
            let document = folder.documents.entry(name).or_default();
            document.is_saved &= document.content == content;
            document.content = content;
            folder.save_documents()
        })
        .await;
    }

    /// What was stored under this name, or the default.
    pub(super) fn load<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        let Some(path) = self.folder.as_ref().map(|folder| folder.lock().path.join(name)) else { return T::default() };
        fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)).unwrap_or_else(|error| {
            if path.exists() {
                warn!(file = %path.display(), %error, "cannot read the saved state; starting without it");
            }
            T::default()
        })
    }

    /// Call it before the autoscaler sees its first snapshot.
    pub(super) fn restore_history(&self, autoscaler: &Autoscaler) {
        if let Some(folder) = &self.folder {
            folder.lock().archive.restore(autoscaler);
        }
    }

    /// Saves whatever has changed or is missing. See [`Archive::save`] for `is_last`.
    pub(super) async fn save_all(&self, autoscaler: &Autoscaler, is_last: bool) {
        let autoscaler = autoscaler.clone();
        let save = move |folder: &mut Folder| {
            folder.save_documents()?;
            folder.archive.save(&autoscaler, is_last)
        };
        if self.save(save).await {
            self.set_error(None);
        }
    }

    pub(super) async fn keep(&self, autoscaler: &Autoscaler) -> ! {
        let mut error = self.error.subscribe();
        let mut pause = SAVE_AGAIN;
        loop {
            let has_error = timeout(SAVE_EVERY, error.wait_for(Option::is_some)).await.is_ok();
            if has_error {
                sleep(pause).await;
            }
            let began = Instant::now();
            self.save_all(autoscaler, false).await;
            pause = (began.elapsed() * RETRY_PAUSE).clamp(SAVE_AGAIN, SAVE_EVERY);
        }
    }
}

impl Folder {
    /// Creates and locks the directory, unless the lock that it has is still in its place.
    fn claim(&mut self) -> io::Result<()> {
        let path = self.path.join("lock");
        let held = self.lock.as_ref().and_then(|lock| lock.metadata().ok());
        if held.zip(fs::metadata(&path).ok()).is_some_and(|(held, found)| held.ino() == found.ino()) {
            return Ok(());
        }
        DirBuilder::new().recursive(true).mode(0o700).create(&self.path)?;
        let lock = File::create(path)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::new(io::ErrorKind::ResourceBusy, "another instance uses it"),
            TryLockError::Error(error) => error,
        })?;
        self.lock = Some(lock);
        self.documents.values_mut().for_each(|document| document.is_saved = false);
        Ok(())
    }

    fn save_documents(&mut self) -> io::Result<()> {
        self.claim()?;
        for (name, document) in &mut self.documents {
            let path = self.path.join(name);
            if !document.is_saved || !path.exists() {
                journal::replace(&path, |to| to.write_all(&document.content))?;
                document.is_saved = true;
            }
        }
        Ok(())
    }

    fn describe(&self, error: &io::Error) -> String {
        format!("cannot save the state in {} (--state-dir): {error}", self.path.display())
    }
}
