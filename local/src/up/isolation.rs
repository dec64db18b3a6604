//! Confines an error to the service that has it.
//!
//! At start-up, such a service is left out, and stays so until it is mended. A container that runs keeps its earlier
//! description. An error in a file's service that runs refuses the whole edit, which stops nothing.

use super::manifest::Manifest;
use super::service::Source;
use super::yaml::{Blame, Errors};
use routes::Host;

/// A service whose description has an error.
pub(super) struct Broken {
    pub(super) error: String,
    /// It runs as it was described before.
    pub(super) is_kept: bool,
    /// Those of a service that is left out. Another service's wildcard must not get their requests.
    pub(super) hosts: Vec<Host>,
    pub(super) port: Option<u16>,
}

/// Takes the blamed services out of `manifest`, and those that wait for them. `previous` is the manifest in force.
///
/// # Errors
/// Those of `blame`, if they cannot be confined.
pub(super) fn confine(manifest: &mut Manifest, blame: Blame, previous: Option<&Manifest>) -> Result<(), Vec<String>> {
    let mut next = Some(blame);
    let mut all = Vec::new();
    while let Some(Blame { errors, by_subject, is_general }) = next {
        all.extend(errors);
        if is_general || !by_subject.into_iter().all(|(name, error)| confine_one(manifest, name, error, previous)) {
            return Err(all);
        }
        next = dependants_of_broken(manifest);
    }
    Ok(())
}

fn confine_one(manifest: &mut Manifest, name: String, error: String, previous: Option<&Manifest>) -> bool {
    if manifest.broken.contains_key(&name) {
        return false;
    }
    let is_container = manifest.containers.contains(&name);
    let was_left_out = previous.is_none_or(|previous| previous.broken.contains_key(&name));
    let read = manifest.services.remove(&name);
    let port = read.as_ref().and_then(|service| Some(service.port.as_ref()?.0));
    let hosts = read.map(|service| service.hosts).unwrap_or_default();
    let broken = match previous.and_then(|previous| previous.services.get(&name)) {
        Some(old) if is_container && old.source == Source::Containers => {
            manifest.services.insert(name.clone(), old.clone());
            Broken { error, is_kept: true, hosts: Vec::new(), port }
        }
        None if is_container || was_left_out => Broken { error, is_kept: false, hosts, port },
        _ => return false,
    };
    manifest.broken.insert(name, broken);
    true
}

fn dependants_of_broken(manifest: &Manifest) -> Option<Blame> {
    let errors = Errors::default();
    for (name, service) in manifest.services.iter().filter(|(name, _)| !manifest.broken.contains_key(*name)) {
        for entry in service.needs.iter().filter(|entry| entry.is_awaited) {
            if !manifest.services.contains_key(&entry.service) {
                errors.add_about(
                    name,
                    format_args!("{}: it waits for {}, which is not served", entry.place, entry.service),
                );
            }
        }
    }
    errors.blame()
}

impl Broken {
    /// The line for `status` and the log.
    pub(super) fn describe(&self, name: &str) -> String {
        let outcome = if self.is_kept { "keeps its earlier settings" } else { "is not served" };
        input::printable(&format!("{name} {outcome}: {}", self.error))
    }
}
