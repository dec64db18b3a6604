//! What an instance keeps across restarts, in a private directory of its own. The instance works
//! without it, so a failure is only logged.

use super::flags::InstanceFlags;
use crate::settings::Settings;
use autoscaler::Autoscaler;
use parking_lot::Mutex;
use runtime::clock;
use std::convert::Infallible;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufReader, BufWriter};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub(crate) const HISTORY: &str = "history.jsonl";
const PROFILES: &str = "profiles.json";
/// A crash loses at most this much of the history.
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// An instance's directory, if it has one. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct State(Option<Arc<Folder>>);

#[derive(Debug)]
struct Folder {
    path: PathBuf,
    /// The file lock excludes other instances, and the mutex other threads.
    lock: Mutex<File>,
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
    /// Creates and locks a directory from [`place`].
    pub(crate) fn open(path: Option<PathBuf>) -> State {
        let Some(path) = path else { return State::default() };
        let lock = || -> io::Result<File> {
            DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
            let lock = File::create(path.join("lock"))?;
            lock.try_lock().map_err(|_| io::Error::other("another instance uses it"))?;
            Ok(lock)
        };
        let lock = lock().inspect_err(|error| {
            tracing::warn!(directory = %path.display(), %error, "no state will survive a restart (--state-dir)");
        });
        State(lock.ok().map(|lock| Arc::new(Folder { path, lock: Mutex::new(lock) })))
    }

    /// Of `run`, which is known by its working directory and its service's name. On port 0 it is
    /// a throwaway instance, which keeps nothing unless `--state-dir` is given.
    pub(crate) fn of_run(flags: &InstanceFlags, settings: &Settings) -> State {
        let here = std::env::current_dir().unwrap_or_default();
        let identity: Vec<_> = settings.services.iter().map(|service| here.join(&*service.spec.service)).collect();
        let is_kept = flags.listen.port() != 0 || flags.state_dir.is_some();
        State::open(if is_kept { place(flags.state_dir.as_deref(), &identity) } else { None })
    }

    /// Replaces a file on the blocking pool, so that a crash or a full disk leaves the old or the new content.
    pub(crate) async fn write(
        &self,
        name: &'static str,
        fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()> + Send + 'static,
    ) -> Result<(), String> {
        let Some(folder) = self.0.clone() else { return Ok(()) };
        let path = folder.path.join(name);
        let written = tokio::task::spawn_blocking(move || {
            let _alone = folder.lock.lock();
            let beside = folder.path.join("new");
            let replace = || {
                let mut to = BufWriter::new(File::create(&beside)?);
                fill(&mut to)?;
                to.into_inner()?.sync_all()?;
                fs::rename(&beside, folder.path.join(name))?;
                File::open(&folder.path)?.sync_all()
            };
            replace().inspect_err(|_| drop(fs::remove_file(&beside)))
        });
        let written = written.await.unwrap_or_else(|error| Err(error.into()));
        written.map_err(|error| format!("cannot save {} (--state-dir): {error}", path.display()))
    }

    /// Call it before the autoscaler sees its first snapshot.
    pub(super) fn restore_history(&self, autoscaler: &Autoscaler) {
        self.read(HISTORY, |file| autoscaler.read_history(BufReader::new(file), clock::now()).map(drop));
        self.read(PROFILES, |file| autoscaler.read_profiles(file));
    }

    fn read(&self, name: &str, take: impl FnOnce(File) -> io::Result<()>) {
        let Some(path) = self.0.as_ref().map(|folder| folder.path.join(name)) else { return };
        if let Some(error) =
            File::open(&path).and_then(take).err().filter(|error| error.kind() != io::ErrorKind::NotFound)
        {
            tracing::warn!(file = %path.display(), %error, "invalid history file; starting without it");
        }
    }

    pub(super) async fn save_history(&self, autoscaler: &Autoscaler) {
        let first = autoscaler.clone();
        let second = autoscaler.clone();
        let history = self.write(HISTORY, move |to| first.write_history(to)).await;
        if let Err(error) = history.and(self.write(PROFILES, move |to| second.write_profiles(to)).await) {
            tracing::warn!("{error}");
        }
    }

    pub(super) async fn keep_history(&self, autoscaler: &Autoscaler) -> Infallible {
        loop {
            tokio::time::sleep(SAVE_EVERY).await;
            self.save_history(autoscaler).await;
        }
    }
}
