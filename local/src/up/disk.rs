//! The files as they were last saved. One that is still being written keeps its earlier content.

use super::yaml;
use snapshot_file::Watch;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

/// The error for a file that has no earlier content.
pub(super) const STILL_OPEN: &str = "it is still being written";

/// Why a file's present content does not count yet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Unsaved {
    /// Its writer has yet to close it.
    Open,
    /// It has changed only just now, and counts from this time on.
    Recent(Instant),
}

impl Unsaved {
    pub(super) fn counts_from(&self) -> Option<Instant> {
        if let Unsaved::Recent(time) = self { Some(*time) } else { None }
    }
}

/// A file of apps, or a folder that cannot be listed.
pub(super) struct Input {
    pub(super) path: PathBuf,
    pub(super) text: Result<Arc<str>, String>,
    /// What to take of it, if not everything.
    pub(super) part: Option<Part>,
}

#[derive(Default)]
pub(super) struct Part {
    pub(super) services: Vec<String>,
    pub(super) has_listeners: bool,
}

/// The default watches nothing, and reads each file as it is.
#[derive(Default)]
pub(super) struct Disk {
    watch: Option<Watch>,
    /// The arguments of `up`.
    files: Vec<PathBuf>,
    folders: Vec<PathBuf>,
    /// As of the last [`Disk::commit`].
    saved: Contents,
    /// Since then, each file is read once.
    now: Contents,
    unsaved: BTreeMap<PathBuf, Unsaved>,
}

#[derive(Default, PartialEq)]
struct Contents {
    bytes: BTreeMap<PathBuf, Result<Arc<[u8]>, String>>,
    /// The files of apps that the folders have.
    listed: BTreeSet<PathBuf>,
}

impl Disk {
    pub(super) fn new(arguments: &[PathBuf], watch: Option<Watch>) -> Disk {
        let (folders, files) = arguments.iter().cloned().partition(|path| path.is_dir());
        Disk { watch, files, folders, ..Disk::default() }
    }

    pub(super) fn watch(&mut self) -> &mut Watch {
        self.watch.get_or_insert_default()
    }

    /// Looks for the files in the folders. A folder that cannot be listed keeps those that it had.
    pub(super) fn list(&mut self) {
        for folder in &self.folders {
            let listed = match &mut self.watch {
                Some(watch) => watch.list(folder),
                None => snapshot_file::yaml_files(folder),
            };
            match listed {
                Ok(files) => self.now.listed.extend(files),
                Err(error) => {
                    self.now.listed.extend(self.saved.listed.iter().filter(|file| file.starts_with(folder)).cloned());
                    self.now.listed.insert(folder.clone());
                    self.now.bytes.insert(folder.clone(), Err(error.to_string()));
                }
            }
        }
        // The watch notes since when a file has been missing.
        for gone in &self.saved.listed - &self.now.listed {
            let _ = self.bytes(&gone);
        }
    }

    /// The named files, and those that [`Disk::list`] has found.
    pub(super) fn inputs(&mut self) -> Vec<Input> {
        let found = self.now.listed.iter().filter(|file| !self.files.contains(file));
        let paths = Vec::from_iter(self.files.iter().chain(found).cloned());
        paths.into_iter().map(|path| Input { text: self.text(&path).map(Arc::from), path, part: None }).collect()
    }

    pub(super) fn bytes(&mut self, path: &Path) -> Result<Arc<[u8]>, String> {
        if let Some(bytes) = self.now.bytes.get(path) {
            return bytes.clone();
        }
        let read = match &mut self.watch {
            Some(watch) => watch.read(path, yaml::bytes),
            None => Some(yaml::bytes(path)),
        };
        let bytes = match read {
            Some(read) => read.map(Arc::from),
            None => {
                self.unsaved.insert(path.to_owned(), Unsaved::Open);
                self.saved.bytes.get(path).cloned().unwrap_or_else(|| Err(STILL_OPEN.to_owned()))
            }
        };
        self.now.bytes.insert(path.to_owned(), bytes.clone());
        bytes
    }

    pub(super) fn text(&mut self, path: &Path) -> Result<String, String> {
        input::decode(&self.bytes(path)?).map(Cow::into_owned)
    }

    /// The files that differ from their earlier content, or have entered or left a folder.
    pub(super) fn changed(&self) -> BTreeSet<PathBuf> {
        let mut changed = &self.saved.listed ^ &self.now.listed;
        for (path, bytes) in &self.now.bytes {
            if self.saved.bytes.get(path).is_some_and(|saved| saved != bytes) {
                changed.insert(path.clone());
            }
        }
        changed
    }

    pub(super) fn is_open(&self, path: &Path) -> bool {
        self.unsaved.get(path) == Some(&Unsaved::Open)
    }

    /// Undoes a change for now.
    pub(super) fn hold(&mut self, path: &Path, why: Unsaved) {
        self.unsaved.insert(path.to_owned(), why);
        if let Some(bytes) = self.saved.bytes.get(path) {
            self.now.bytes.insert(path.to_owned(), bytes.clone());
        }
        if self.saved.listed.contains(path) {
            self.now.listed.insert(path.to_owned());
        } else {
            self.now.listed.remove(path);
        }
    }

    /// Takes what was read for the saved content, and watches only that. Returns whether anything has changed, and
    /// the files that do not count yet.
    pub(super) fn commit(&mut self) -> (bool, BTreeMap<PathBuf, Unsaved>) {
        let has_changed = !self.changed().is_empty();
        self.saved = std::mem::take(&mut self.now);
        if let Some(watch) = &mut self.watch {
            watch.retain(|path| self.saved.bytes.contains_key(path));
        }
        (has_changed, std::mem::take(&mut self.unsaved))
    }
}
