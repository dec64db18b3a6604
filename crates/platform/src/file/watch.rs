//! Detects changes of files by watching their directories. The caller also polls the files'
//! metadata, because network file systems send no events for remote writes.

use notify::{Config, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::Notify;

/// Minimum interval between wake-ups, in case the directory is busy.
const HINT_EVERY: Duration = Duration::from_millis(2);

/// Timestamps are coarse, so a file this young may change again with the same metadata.
const FRESH: Duration = Duration::from_millis(100);

/// How often a [`Watch`] polls where the kernel may not report changes.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// The metadata that identifies one version of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    file: (u64, u64),
    bytes: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Mark {
    /// `None` when it is not there.
    pub(super) fn of(path: &Path) -> Option<Mark> {
        let seen = std::fs::metadata(path).ok()?;
        Some(Mark {
            file: (seen.dev(), seen.ino()),
            bytes: seen.len(),
            modified: (seen.mtime(), seen.mtime_nsec()),
            changed: (seen.ctime(), seen.ctime_nsec()),
        })
    }

    /// True when it changed a moment ago.
    pub(super) fn is_fresh(&self) -> bool {
        let changed = Duration::new(self.changed.0.unsigned_abs(), self.changed.1.try_into().unwrap_or(0));
        // A clock that was set back would make it fresh for ever.
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH + changed).is_ok_and(|age| age < FRESH)
    }
}

/// Tells when any of several files has changed, been replaced or gone, following symlinks.
pub struct Watch {
    eye: Eye,
    /// Each file's version as of the last [`Watch::settle`].
    marks: BTreeMap<PathBuf, Option<Mark>>,
}

impl Watch {
    /// Starts from the files as they are now.
    pub fn on(paths: Vec<PathBuf>) -> Watch {
        Watch { marks: paths.iter().map(|path| (path.clone(), Mark::of(path))).collect(), eye: Eye::on_all(paths) }
    }

    /// Replaces the files. A new one counts as changed, because it may have been read before.
    pub fn set(&mut self, paths: Vec<PathBuf>) {
        self.marks = paths.iter().map(|path| (path.clone(), self.marks.get(path).cloned().flatten())).collect();
        self.eye.paths = paths;
    }

    fn differs(&self) -> bool {
        self.marks.iter().any(|(path, mark)| Mark::of(path) != *mark)
    }

    /// Waits until a file differs from what [`Watch::settle`] last saw.
    pub async fn touched(&mut self) {
        loop {
            self.eye.follow();
            if self.differs() {
                return;
            }
            self.eye.hint(if self.eye.sees() { super::follow::LOOK_SELDOM } else { POLL_EVERY }).await;
            // Apps may write to the same directory all the time.
            tokio::time::sleep(FRESH / 2).await;
        }
    }

    /// Waits until the files have stopped changing, so that a save in several steps is read once.
    pub async fn settle(&mut self) {
        while self.differs() {
            self.marks.iter_mut().for_each(|(path, mark)| *mark = Mark::of(path));
            tokio::time::sleep(FRESH * 2).await;
        }
    }
}

/// Watches the folders of some files.
pub(super) struct Eye {
    paths: Vec<PathBuf>,
    /// The folders that are watched: a file's own, and the one that it lies
    /// in if it is a link. The same places may be other folders later.
    folders: Vec<Option<Place>>,
    watcher: Option<RecommendedWatcher>,
    /// Coalesces any number of events into one wake-up.
    changed: Arc<Notify>,
}

/// A folder, by what does not change when it is moved.
type Place = (u64, u64);

/// File systems on which nobody else writes, so that the kernel sees all:
/// ext2 to ext4, XFS, Btrfs, F2FS, ZFS, tmpfs, ramfs, and a container's overlay.
const LOCAL: [u64; 8] =
    [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0x2fc1_2fc1, 0x0102_1994, 0x8584_58f6, 0x794c_7630];

impl Eye {
    /// On the folder rather than the file, which may be replaced.
    pub(super) fn on(path: &Path) -> Eye {
        Eye::on_all(vec![path.to_owned()])
    }

    fn on_all(paths: Vec<PathBuf>) -> Eye {
        let mut eye = Eye { paths, folders: Vec::new(), watcher: None, changed: Arc::default() };
        eye.follow();
        eye
    }

    /// Renews the watches if a directory was replaced or the symlink changed; returns whether it did.
    pub(super) fn follow(&mut self) -> bool {
        let folders = self.places();
        let now: Vec<_> = folders.iter().map(|folder| place(folder)).collect();
        if self.watcher.is_some() && now == self.folders {
            return false;
        }
        // A watcher starts a thread, so do not try on every poll while the directory is missing.
        if now.contains(&None) {
            self.watcher = None;
            return true;
        }
        let watched = watch(folders.iter().map(|folder| &**folder), self.changed.clone());
        if let Err(error) = &watched
            && self.watcher.is_some()
        {
            tracing::debug!(%error, "cannot watch the directory; falling back to polling");
        }
        (self.folders, self.watcher) = (now, watched.ok());
        true
    }

    fn places(&self) -> BTreeSet<PathBuf> {
        let linked = self.paths.iter().filter(|path| path.is_symlink()).flat_map(|path| path.canonicalize());
        self.paths.iter().cloned().chain(linked).map(|file| super::folder(&file).to_owned()).collect()
    }

    /// Whether every change of the file produces an event.
    pub(super) fn sees(&self) -> bool {
        let local = |folder: &PathBuf| {
            let seen = rustix::fs::statfs(folder).ok().and_then(|seen| u64::try_from(seen.f_type).ok());
            seen.is_some_and(|kind| LOCAL.contains(&kind))
        };
        self.watcher.is_some() && self.places().iter().all(local)
    }

    /// Ready when something may have changed, at the latest after `longest`.
    pub(super) async fn hint(&mut self, longest: Duration) {
        if tokio::time::timeout(longest, self.changed.notified()).await.is_ok() {
            tokio::time::sleep(HINT_EVERY).await;
        }
    }
}

fn place(folder: &Path) -> Option<Place> {
    let seen = std::fs::metadata(folder).ok()?;
    Some((seen.dev(), seen.ino()))
}

fn watch<'a>(folders: impl Iterator<Item = &'a Path>, changed: Arc<Notify>) -> notify::Result<RecommendedWatcher> {
    // Read events are excluded, or each reload would trigger the next.
    let config = Config::default().with_event_kinds(EventKindMask::CORE | EventKindMask::ACCESS_CLOSE);
    let mut watcher = RecommendedWatcher::new(move |_| changed.notify_one(), config)?;
    for folder in folders {
        watcher.watch(folder, RecursiveMode::NonRecursive)?;
    }
    Ok(watcher)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_write_wakes_the_watcher_without_polling() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("world.yaml");
        let mut eye = Eye::on(&path);
        std::fs::write(&path, "x").unwrap();
        tokio::time::timeout(Duration::from_secs(30), eye.hint(Duration::MAX)).await.unwrap();
    }
}
