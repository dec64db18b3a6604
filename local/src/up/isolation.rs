//! Confines an error to the service that has it, or to the services of the file that has it.
//!
//! Such a service keeps its last good description. Without one it is left out, until it is mended.

use super::manifest::{Manifest, subject_of};
use super::service::Source;
use super::yaml::{Blame, Errors};
use activator::Activator;
use routes::Host;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

/// A service whose description has an error.
pub(super) struct Broken {
    pub(super) error: String,
    /// It runs as it was described before.
    pub(super) is_kept: bool,
    /// Those of a service that is left out. Another service's wildcard must not get their requests.
    pub(super) hosts: Vec<Host>,
    pub(super) port: Option<u16>,
}

/// Takes the blamed services out of `manifest`, and those that wait for them. `earlier` is the manifest in force.
///
/// # Errors
/// Those of `blame`, if they cannot be confined.
pub(super) fn confine(manifest: &mut Manifest, blame: Blame, earlier: &Manifest) -> Result<(), Vec<String>> {
    let mut next = Some(blame);
    let mut all = Vec::new();
    while let Some(Blame { errors, mut by_subject, is_general }) = next {
        all.extend(errors);
        let blamed = |file: &PathBuf| Some((file.clone(), by_subject.remove(&subject_of(file))?));
        let files = Vec::from_iter(manifest.files.keys().filter_map(blamed));
        let is_confined = !is_general
            && by_subject.into_iter().all(|(name, error)| confine_one(manifest, name, error, earlier))
            && files.into_iter().all(|(file, error)| refuse_file(manifest, file, error, earlier));
        if !is_confined {
            return Err(all);
        }
        next = consequences(manifest, earlier);
    }
    Ok(())
}

/// A service that is blamed for its earlier description too, as for a port that is busy after a reboot, is left out.
fn confine_one(manifest: &mut Manifest, name: String, error: String, earlier: &Manifest) -> bool {
    let was_blamed = manifest.broken.contains_key(&name);
    let read = manifest.services.remove(&name);
    if was_blamed && read.is_none() {
        return false;
    }
    let port = read.as_ref().and_then(|service| Some(service.port.as_ref()?.0));
    let hosts = read.map(|service| service.hosts).unwrap_or_default();
    let broken = match earlier.services.get(&name) {
        Some(old) if !was_blamed => {
            manifest.services.insert(name.clone(), old.clone());
            Broken { error, is_kept: true, hosts: Vec::new(), port }
        }
        _ => Broken { error, is_kept: false, hosts, port },
    };
    manifest.broken.insert(name, broken);
    true
}

/// Puts the file's earlier services and listeners in place of its present ones.
fn refuse_file(manifest: &mut Manifest, file: PathBuf, error: String, earlier: &Manifest) -> bool {
    let source = Source::File(file.clone());
    let missing = earlier.services.iter().filter(|(name, _)| !manifest.services.contains_key(*name));
    let own = manifest.services.iter().chain(missing).filter(|(_, service)| service.source == source);
    let names = Vec::from_iter(own.map(|(name, _)| name.clone()).filter(|name| !manifest.broken.contains_key(name)));
    for name in names {
        confine_one(manifest, name, error.clone(), earlier);
    }
    manifest.listeners.retain(|_, listener| listener.source != source);
    let listeners = earlier.listeners.iter().filter(|(_, listener)| listener.source == source);
    manifest.listeners.extend(listeners.map(|(port, listener)| (*port, listener.clone())));
    manifest.files.insert(file.clone(), earlier.files.get(&file).cloned().unwrap_or_default());
    manifest.refused.insert(file, error).is_none()
}

/// Blames the services that wait for one that is left out, and the removal of one that a kept service needs.
fn consequences(manifest: &Manifest, earlier: &Manifest) -> Option<Blame> {
    let errors = Errors::default();
    for (name, service) in &manifest.services {
        for entry in service.needs.iter().filter(|entry| !manifest.services.contains_key(&entry.service)) {
            let needed = &entry.service;
            let is_of_file = earlier.services.get(needed).is_some_and(|old| old.source != Source::Containers);
            if is_of_file && !manifest.broken.contains_key(needed) {
                errors.add_about(needed, format_args!("{}: {name} still needs it", entry.place));
            } else if entry.is_awaited && !manifest.broken.contains_key(name) {
                errors.add_about(name, format_args!("{}: it waits for {needed}, which is not served", entry.place));
            }
        }
    }
    errors.blame()
}

/// Sends the activator each new list of invalid services, so that their addresses and `status` can say why.
pub(super) async fn announce(mut in_force: watch::Receiver<Arc<Manifest>>, activator: Activator) {
    in_force.mark_changed();
    while in_force.changed().await.is_ok() {
        let manifest = in_force.borrow_and_update().clone();
        let left_out = manifest.broken.iter().filter(|(_, broken)| !broken.is_kept);
        let mistakes = left_out.map(|(name, broken)| (input::printable(name), input::printable(&broken.error)));
        activator.list_unserved(mistakes.collect());
    }
}

impl Broken {
    /// The line for `status` and the log.
    pub(super) fn describe(&self, name: &str) -> String {
        let outcome = if self.is_kept { "keeps its earlier settings" } else { "is not served" };
        input::printable(&format!("{name} {outcome}: {}", self.error))
    }
}

impl Manifest {
    pub(super) fn is_kept(&self, service: &str) -> bool {
        self.broken.get(service).is_some_and(|broken| broken.is_kept)
    }

    /// A line for each file and each service that has an error of its own.
    pub(super) fn errors(&self) -> Vec<String> {
        let describe = |(file, error): (&PathBuf, &String)| match self.files.get(file) {
            Some(text) if !text.is_empty() => format!("{error}; the file's last good version stays in force"),
            _ => error.clone(),
        };
        let own = self.broken.iter().filter(|(_, broken)| !self.refused.values().any(|error| *error == broken.error));
        self.refused.iter().map(describe).chain(own.map(|(name, broken)| broken.describe(name))).collect()
    }
}
