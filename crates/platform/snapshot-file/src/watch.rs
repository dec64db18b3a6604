//! Detects changes of files by watching their directories. The caller also polls the files'
//! metadata, because network file systems send no events for remote writes.

use crate::writers::Writers;
use notify::{Config, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::Notify;

/// Minimum interval between wake-ups, in case the directory is busy.
const WAKE_INTERVAL_MIN: Duration = Duration::from_millis(2);

/// Timestamps are coarse, so a file this young may change again with the same metadata.
const FRESH: Duration = Duration::from_millis(100);

/// How often a [`Watch`] polls where the kernel may not report changes.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// The most entries of a folder that is listed.
const ENTRIES_MAX: usize = 100_000;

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

/// Detects when a file is saved, replaced or removed, following symlinks, and when a folder's [`yaml_files`] change.
pub struct Watch {
    watcher: DirWatcher,
    writers: Writers,
    files: BTreeMap<PathBuf, Seen>,
    /// `None` for a folder that cannot be listed.
    folders: BTreeMap<PathBuf, Option<Vec<PathBuf>>>,
}

/// A file as it was when it was last looked at.
struct Seen {
    state: FileState,
    since: Instant,
}

#[derive(PartialEq)]
enum FileState {
    /// Its writer has yet to close it.
    Open,
    Closed(Option<FileVersion>),
}

impl Default for Watch {
    fn default() -> Watch {
        let watcher = DirWatcher::new(Vec::new());
        Watch { watcher, writers: Writers::new(), files: BTreeMap::new(), folders: BTreeMap::new() }
    }
}

impl Watch {
    /// Calls `read`, and watches the file from now on. Returns `None` while the file is being written.
    pub fn read<T>(&mut self, path: &Path, read: impl Fn(&Path) -> T) -> Option<T> {
        // A rename may replace the file during the first attempt, and is then complete.
        for _ in 0..2 {
            self.look(path);
            if self.files[path].state == FileState::Open {
                return None;
            }
            let content = read(path);
            if !self.look(path) {
                return Some(content);
            }
        }
        // The next look must find a change, or the last one would never be read.
        self.files.insert(path.to_owned(), Seen { state: FileState::Open, since: Instant::now() });
        None
    }

    /// Returns the [`yaml_files`] of a folder, and watches it from now on.
    ///
    /// # Errors
    /// Those of [`yaml_files`].
    pub fn list(&mut self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let files = yaml_files(folder);
        self.folders.insert(folder.to_owned(), files.as_ref().ok().cloned());
        files
    }

    /// When a file that was read was first seen as it is now.
    pub fn unchanged_since(&self, path: &Path) -> Option<Instant> {
        self.files.get(path).map(|seen| seen.since)
    }

    /// Stops watching the other files.
    pub fn retain(&mut self, is_kept: impl Fn(&Path) -> bool) {
        self.files.retain(|path, _| is_kept(path));
        self.writers.forget_unused();
    }

    /// Takes a file for closed unless a process is seen to have it open.
    pub fn doubt_writers(&mut self) {
        self.writers.start_over();
    }

    /// Returns whether the file has changed since the last look.
    fn look(&mut self, path: &Path) -> bool {
        let version = FileVersion::of(path);
        let state = if self.writers.is_open(path) { FileState::Open } else { FileState::Closed(version) };
        if self.files.get(path).is_some_and(|seen| seen.state == state) {
            return false;
        }
        self.files.insert(path.to_owned(), Seen { state, since: Instant::now() });
        true
    }

    fn has_changed(&mut self) -> bool {
        let mut has_changed = false;
        let mut paths = Vec::new();
        for (folder, listed) in &mut self.folders {
            let files = yaml_files(folder).ok();
            if files != *listed {
                has_changed = true;
                paths.extend(files.iter().flatten().filter(|path| !self.files.contains_key(*path)).cloned());
                *listed = files;
            }
        }
        for (path, seen) in &self.files {
            // Asking for the writers costs more than this.
            if seen.state != FileState::Closed(FileVersion::of(path)) {
                paths.push(path.clone());
            }
        }
        for path in paths {
            has_changed |= self.look(&path);
        }
        has_changed
    }

    /// Waits until a file or a folder has changed since it was last looked at.
    pub async fn touched(&mut self) {
        let in_folders = self.folders.keys().map(|folder| folder.join("any"));
        self.watcher.paths = self.files.keys().cloned().chain(in_folders).collect();
        loop {
            self.watcher.refresh();
            self.writers.catch_up();
            if self.has_changed() {
                return;
            }
            self.watcher.wait(if self.watcher.is_reliable() { crate::follow::SLOW_POLL } else { POLL_EVERY }).await;
            // Apps may write to the same directory all the time.
            tokio::time::sleep(FRESH / 2).await;
        }
    }
}

/// The files in a folder that end in `.yaml` or `.yml`, in order. Editors' swap, lock and backup files are hidden, or
/// end otherwise.
///
/// # Errors
/// If the folder cannot be read, or has more than 100,000 entries.
pub fn yaml_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for (count, entry) in std::fs::read_dir(folder)?.enumerate() {
        if count == ENTRIES_MAX {
            return Err(io::Error::other(format!("it has more than {ENTRIES_MAX} entries")));
        }
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        let is_yaml = name.ends_with(".yaml") || name.ends_with(".yml");
        if is_yaml && !name.starts_with('.') && !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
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
