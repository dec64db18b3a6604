//! Knows which files have been written to and are still open.
//!
//! It reads the kernel's events itself, whenever it is asked. Events that another thread passes on could arrive after
//! the caller has read half a file.

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long one search of /proc serves for further folders.
const SEARCH_LASTS: Duration = Duration::from_millis(500);

pub(super) struct Writers {
    /// Without it, no file counts as open.
    events: Option<OwnedFd>,
    /// The names of the open files, by their folder's watch.
    open: BTreeMap<i32, BTreeSet<OsString>>,
    /// The watches that were used since [`Writers::forget_unused`].
    used: BTreeSet<i32>,
    /// When [`open_for_writing`] was last called, and its result.
    search: Option<(Instant, Vec<(PathBuf, PathBuf)>)>,
}

impl Writers {
    pub(super) fn new() -> Writers {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
        if let Err(error) = events {
            tracing::warn!(%error, "inotify is not available, so a file may be read before its writer has closed it");
        }
        Writers { events: events.ok(), open: BTreeMap::new(), used: BTreeSet::new(), search: None }
    }

    /// Whether a writer has yet to close this file, or the one that it links to.
    pub(super) fn is_open(&mut self, path: &Path) -> bool {
        self.catch_up();
        let Ok(file) = path.canonicalize() else { return false };
        let Some((folder, name)) = file.parent().zip(file.file_name()) else { return false };
        let Some(watch) = self.watch(folder) else { return false };
        self.open.get(&watch).is_some_and(|names| names.contains(name))
    }

    /// Stops watching the folders that nobody has asked about since the last call.
    pub(super) fn forget_unused(&mut self) {
        let Some(events) = &self.events else { return };
        let used = std::mem::take(&mut self.used);
        for (watch, _) in self.open.extract_if(.., |watch, _| !used.contains(watch)) {
            let _ = inotify::remove_watch(events, watch);
        }
    }

    /// Believes only /proc about the earlier writes. A change by name, such as truncate(2), is followed by no close.
    pub(super) fn start_over(&mut self) {
        self.catch_up();
        self.open.clear();
        self.search = None;
    }

    /// The kernel gives the same number for the same folder, whatever its path.
    fn watch(&mut self, folder: &Path) -> Option<i32> {
        let flags = WatchFlags::MODIFY | WatchFlags::CLOSE_WRITE | WatchFlags::MOVE | WatchFlags::DELETE;
        let watch = inotify::add_watch(self.events.as_ref()?, folder, flags | WatchFlags::EXCL_UNLINK).ok()?;
        self.used.insert(watch);
        if !self.open.contains_key(&watch) {
            let names = self.opened_earlier(folder);
            self.open.insert(watch, names);
        }
        Some(watch)
    }

    /// No event tells of the writers that began before their folder was watched.
    fn opened_earlier(&mut self, folder: &Path) -> BTreeSet<OsString> {
        self.search.take_if(|(at, _)| at.elapsed() > SEARCH_LASTS);
        let (_, found) = self.search.get_or_insert_with(|| (Instant::now(), open_for_writing()));
        let mut names = BTreeSet::new();
        for (descriptor, file) in found.iter().filter(|(_, file)| file.parent() == Some(folder)) {
            // It may have been closed between the search and the watch.
            if descriptor.read_link().is_ok_and(|target| target == *file) {
                names.extend(file.file_name().map(OsStr::to_owned));
            }
        }
        names
    }

    /// Reads the events so far. Their queue is bounded, so call it whenever a folder has changed.
    pub(super) fn catch_up(&mut self) {
        let Some(events) = &self.events else { return };
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = Reader::new(events, &mut buffer);
        // The cookie of a rename whose file is open.
        let mut moving = None;
        while let Ok(event) = reader.next() {
            let kind = event.events();
            if kind.contains(ReadFlags::QUEUE_OVERFLOW) {
                self.open.clear();
                self.search = None;
            }
            let Some((names, name)) = self.open.get_mut(&event.wd()).zip(event.file_name()) else { continue };
            let name = OsStr::from_bytes(name.to_bytes());
            if kind.contains(ReadFlags::MODIFY) || moving == Some(event.cookie()) {
                names.insert(name.to_owned());
            } else if names.remove(name) && kind.contains(ReadFlags::MOVED_FROM) {
                moving = Some(event.cookie());
            }
        }
    }
}

/// Each descriptor in /proc that is open for writing, with its file. Other users' processes are hidden.
fn open_for_writing() -> Vec<(PathBuf, PathBuf)> {
    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut found = Vec::new();
    for descriptor in entries("/proc".into()).flat_map(|process| entries(process.path().join("fd"))) {
        let Ok(file) = descriptor.path().read_link() else { continue };
        // The link's permissions show the mode in which the file was opened.
        if file.is_absolute() && descriptor.metadata().is_ok_and(|link| link.permissions().mode() & 0o200 != 0) {
            found.push((descriptor.path(), file));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, File};
    use std::io::Write;

    #[test]
    fn a_file_is_open_from_its_first_write_to_its_close_however_it_is_saved() {
        let folder = tempfile::tempdir().unwrap();
        let [path, spare, link] = ["file", "spare", "link"].map(|name| folder.path().join(name));
        std::os::unix::fs::symlink(&path, &link).unwrap();
        let before_the_watch = File::create(&path).unwrap();
        let mut writers = Writers::new();
        let mut expect = |is_open: bool, case: &str| {
            assert_eq!([writers.is_open(&path), writers.is_open(&link)], [is_open; 2], "{case}");
        };
        expect(true, "opened before the watch");
        drop(before_the_watch);
        expect(false, "closed");

        let mut emptied = File::create(&path).unwrap();
        expect(true, "emptied");
        fs::read(&path).unwrap();
        expect(true, "read by another");
        fs::write(&spare, "whole").unwrap();
        fs::rename(&spare, &path).unwrap();
        emptied.write_all(b"lost").unwrap();
        expect(false, "replaced under its writer");

        let mut renamed = File::create(&spare).unwrap();
        renamed.write_all(b"half").unwrap();
        fs::rename(&spare, &path).unwrap();
        drop(emptied);
        expect(true, "renamed before its close");
        drop(renamed);
        expect(false, "closed under its new name");
    }
}
