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
const WAKE_INTERVAL_MIN: Duration = Duration::from_millis(2);

/// Timestamps are coarse, so a file this young may change again with the same metadata.
const FRESH: Duration = Duration::from_millis(100);

/// How often a [`Watch`] polls where the kernel may not report changes.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// The metadata that identifies one version of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileVersion {
    file: (u64, u64),
    bytes: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl FileVersion {
    /// Returns `None` if the file is missing.
    pub(super) fn of(path: &Path) -> Option<FileVersion> {
        let stat = std::fs::metadata(path).ok()?;
        Some(FileVersion {
            file: (stat.dev(), stat.ino()),
            bytes: stat.len(),
            modified: (stat.mtime(), stat.mtime_nsec()),
            changed: (stat.ctime(), stat.ctime_nsec()),
        })
    }

    /// Whether the file changed within [`FRESH`].
    pub(super) fn is_fresh(&self) -> bool {
        let changed = Duration::new(self.changed.0.unsigned_abs(), self.changed.1.try_into().unwrap_or(0));
        // A change time in the future does not count, in case the clock was set back.
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH + changed).is_ok_and(|age| age < FRESH)
    }
}

/// Detects when any of several files is changed, replaced or removed, following symlinks.
pub struct Watch {
    watcher: DirWatcher,
    /// Each file's version as of the last [`Watch::settle`].
    versions: BTreeMap<PathBuf, Option<FileVersion>>,
}

impl Watch {
    /// Starts from the files as they are now.
    pub fn on(paths: Vec<PathBuf>) -> Watch {
        Watch {
            versions: paths.iter().map(|path| (path.clone(), FileVersion::of(path))).collect(),
            watcher: DirWatcher::new(paths),
        }
    }

    /// Replaces the files. A new one counts as changed, because it may have been read before.
    pub fn set(&mut self, paths: Vec<PathBuf>) {
        self.versions = paths.iter().map(|path| (path.clone(), self.versions.get(path).cloned().flatten())).collect();
        self.watcher.paths = paths;
    }

    fn differs(&self) -> bool {
        self.versions.iter().any(|(path, version)| FileVersion::of(path) != *version)
    }

    /// Waits until a file differs from what [`Watch::settle`] last saw.
    pub async fn touched(&mut self) {
        loop {
            self.watcher.refresh();
            if self.differs() {
                return;
            }
            self.watcher.wait(if self.watcher.is_reliable() { crate::follow::SLOW_POLL } else { POLL_EVERY }).await;
            // Apps may write to the same directory all the time.
            tokio::time::sleep(FRESH / 2).await;
        }
    }

    /// Waits until the files have stopped changing, so that a save in several steps is read once.
    pub async fn settle(&mut self) {
        while self.differs() {
            self.versions.iter_mut().for_each(|(path, version)| *version = FileVersion::of(path));
            tokio::time::sleep(FRESH * 2).await;
        }
    }
}

/// Watches the folders of some files.
pub(super) struct DirWatcher {
    paths: Vec<PathBuf>,
    /// The watched directories: each file's own and its symlink target's. A path may later name
    /// another directory.
    folders: Vec<Option<DirId>>,
    watcher: Option<RecommendedWatcher>,
    /// Coalesces any number of events into one wake-up.
    changed: Arc<Notify>,
}

/// A directory's device and inode, which survive a rename.
type DirId = (u64, u64);

/// Local file systems, where the kernel sees every write: ext2 to ext4, XFS, Btrfs, F2FS, ZFS,
/// tmpfs, ramfs and overlayfs.
const LOCAL: [u64; 8] =
    [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0x2fc1_2fc1, 0x0102_1994, 0x8584_58f6, 0x794c_7630];

impl DirWatcher {
    /// Watches the file's directory, because the file itself may be replaced.
    pub(super) fn for_file(path: &Path) -> DirWatcher {
        DirWatcher::new(vec![path.to_owned()])
    }

    fn new(paths: Vec<PathBuf>) -> DirWatcher {
        let mut watcher = DirWatcher { paths, folders: Vec::new(), watcher: None, changed: Arc::default() };
        watcher.refresh();
        watcher
    }

    /// Renews the watches if a directory was replaced or the symlink changed; returns whether it did.
    pub(super) fn refresh(&mut self) -> bool {
        let folders = self.directories();
        let now: Vec<_> = folders.iter().map(|folder| dir_id(folder)).collect();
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
        self.folders = now;
        self.watcher = watched.ok();
        true
    }

    fn directories(&self) -> BTreeSet<PathBuf> {
        let linked = self.paths.iter().filter(|path| path.is_symlink()).flat_map(|path| path.canonicalize());
        self.paths.iter().cloned().chain(linked).map(|file| crate::folder(&file).to_owned()).collect()
    }

    /// Whether every change of the file produces an event.
    pub(super) fn is_reliable(&self) -> bool {
        let local = |folder: &PathBuf| {
            let stat = rustix::fs::statfs(folder).ok().and_then(|stat| u64::try_from(stat.f_type).ok());
            stat.is_some_and(|kind| LOCAL.contains(&kind))
        };
        self.watcher.is_some() && self.directories().iter().all(local)
    }

    /// Waits until something may have changed, or for `longest`.
    pub(super) async fn wait(&mut self, longest: Duration) {
        if tokio::time::timeout(longest, self.changed.notified()).await.is_ok() {
            tokio::time::sleep(WAKE_INTERVAL_MIN).await;
        }
    }
}

fn dir_id(folder: &Path) -> Option<DirId> {
    let stat = std::fs::metadata(folder).ok()?;
    Some((stat.dev(), stat.ino()))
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
        let mut watcher = DirWatcher::for_file(&path);
        std::fs::write(&path, "x").unwrap();
        tokio::time::timeout(Duration::from_secs(60), watcher.wait(Duration::MAX)).await.unwrap();
    }
}
