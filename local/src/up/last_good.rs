//! Saves the text in which each service was last valid. After a restart, a mistake or a half-written file then holds
//! back only an edit, as it does while `up` runs.

use super::access::Access;
use super::defaults::Defaults;
use super::disk::{Disk, Input, Part};
use super::manifest::Manifest;
use super::reader;
use super::service::Source;
use crate::compose::Described;
use routes::guards::Guards;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf, absolute};
use std::sync::Arc;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct LastGood {
    versions: Vec<Version>,
    /// See [`Manifest::filled_files`].
    filled_files: BTreeSet<PathBuf>,
    /// The services from which a refused edit has taken an address.
    unpublished: BTreeSet<String>,
    /// Those to which it has added an access check.
    guarded: BTreeSet<String>,
}

/// One version of a file.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Version {
    /// An absolute path.
    file: String,
    text: Arc<str>,
    /// Those that run as it describes them.
    services: Vec<String>,
    /// No later version of the file has been accepted.
    is_latest: bool,
}

impl LastGood {
    /// `access` is what the routes publish of the manifest.
    pub(super) fn of(manifest: &Manifest, access: &Access) -> LastGood {
        // The services of a large file share its text, which is then not compared for each of them.
        let key = |file, text: &Arc<str>| (file, Arc::as_ptr(text).addr());
        let files = manifest.files.iter().filter(|(_, text)| !text.is_empty());
        let mut texts = BTreeMap::from_iter(files.map(|(file, text)| (key(file, text), (text, Vec::new()))));
        for (name, service) in &manifest.services {
            if let Source::File(file) = &service.source {
                let (_, services) = texts.entry(key(file, &service.text)).or_insert((&service.text, Vec::new()));
                services.push(name.clone());
            }
        }
        let working_directory = std::env::current_dir().unwrap_or_default();
        let versions = texts.into_iter().map(|((file, _), (text, services))| Version {
            file: PathBuf::from_iter(working_directory.join(file).components()).to_string_lossy().into_owned(),
            text: text.clone(),
            services,
            is_latest: manifest.files.get(file).is_some_and(|latest| Arc::ptr_eq(latest, text)),
        });
        let mut last_good = LastGood {
            versions: versions.collect(),
            filled_files: manifest.filled_files.clone(),
            ..LastGood::default()
        };
        for (name, described) in manifest.access().services {
            let Some(published) = access.services.get(&name) else { continue };
            if !described.addresses_without(published).is_empty() {
                last_good.unpublished.insert(name.clone());
            }
            if described.guards != published.guards {
                last_good.guarded.insert(name);
            }
        }
        last_good
    }

    /// The manifest that was in force, without its containers. Its templates are those of the ledger, so the present
    /// errors of the files that it names do not matter.
    pub(super) fn recall(&self, arguments: &[PathBuf], defaults: &Defaults) -> Manifest {
        let mut versions = Vec::from_iter(&self.versions);
        versions.sort_by_key(|version| version.is_latest);
        let input = |version: &Version| {
            let part = Part { services: version.services.clone(), has_listeners: version.is_latest };
            let path = as_given(Path::new(&version.file), arguments)?;
            Some(Input { path, text: Ok(version.text.clone()), part: Some(part) })
        };
        let inputs = Vec::from_iter(versions.into_iter().filter_map(input));
        let read = reader::read(&inputs, &Described::default(), defaults, &Manifest::default(), &mut Disk::default());
        Manifest { filled_files: self.filled_files.clone(), ..read.manifest }
    }

    /// What the last edit published of a recalled manifest. What it has restricted stays closed until it can be read.
    pub(super) fn access(&self, recalled: &Manifest) -> Access {
        let mut access = recalled.access();
        for (name, published) in &mut access.services {
            if self.unpublished.contains(name) {
                published.hosts.clear();
                published.port = None;
            }
            if self.guarded.contains(name) {
                published.guards = Some(Guards::closed());
            }
        }
        access
    }
}

/// Spells a saved path as the arguments do, which may be relative to another directory than last time.
fn as_given(file: &Path, arguments: &[PathBuf]) -> Option<PathBuf> {
    arguments.iter().find_map(|argument| {
        let whole = absolute(argument).ok()?;
        if whole == file {
            return Some(argument.clone());
        }
        (file.parent()? == whole).then_some(argument.join(file.file_name()?))
    })
}
