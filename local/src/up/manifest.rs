//! What the files and the containers describe, and the checks that span its services.

use super::access::{self, Access, Published, Reading};
use super::containers::LeftAlone;
use super::defaults::Defaults;
use super::disk::Disk;
use super::isolation::Broken;
use super::mistakes::Mistake;
use super::service::{Service, Source};
use super::template::Template;
use super::yaml::{Blame, Errors};
use super::{conflicts, needs, reader};
use crate::compose::Described;
use routes::guards::Guards;
use routes::host::covers as covers_host;
use routes::{Certificate, Host};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use supervisor::config::Form;

/// What the files and the containers say.
#[derive(Default)]
pub(super) struct Manifest {
    pub(super) services: BTreeMap<String, Service>,
    /// Further ports that serve all services by host.
    pub(super) listeners: BTreeMap<u16, Listener>,
    /// The text of each file, or its last good one if it is refused. That is empty if there is none.
    pub(super) files: BTreeMap<PathBuf, Arc<str>>,
    /// The files with an error that belongs to none of their services.
    pub(super) refused: BTreeMap<PathBuf, String>,
    /// The environment files that must not become empty, because they have had content.
    pub(super) filled_files: BTreeSet<PathBuf>,
    pub(super) password_files: BTreeSet<PathBuf>,
    /// Documents of other kinds, and fields that have no effect.
    pub(super) notes: Vec<String>,
    pub(super) mistakes: Vec<Mistake>,
    /// The names that containers have, whatever has become of them.
    pub(super) containers: BTreeSet<String>,
    pub(super) left_alone: BTreeMap<String, LeftAlone>,
    /// The services whose description has an error.
    pub(super) broken: BTreeMap<String, Broken>,
}

#[derive(Clone)]
pub(super) struct Listener {
    pub(super) place: String,
    pub(super) source: Source,
    pub(super) public_port: Option<u16>,
    /// `None` without TLS.
    pub(super) certificates: Option<Vec<(Host, Arc<Certificate>)>>,
    /// Each host that a certificate is listed for, with each name in that certificate.
    pub(super) certified: Vec<(Host, Host)>,
}

/// One version of the files and the containers.
#[derive(Default)]
pub(super) struct Edit {
    /// As far as it could be read.
    pub(super) manifest: Manifest,
    /// Its subjects are services, and files as [`subject_of`] names them. `None` if there is no error.
    pub(super) blame: Option<Blame>,
    pub(super) reading: Reading,
    /// Why the engine or a project cannot be used.
    pub(super) outages: Vec<String>,
}

impl Edit {
    /// Reads the files and folders as they are now, as if none had been read before.
    pub(super) fn of(arguments: &[PathBuf], described: &Described, defaults: &Defaults) -> Edit {
        let mut disk = Disk::new(arguments, None);
        disk.list();
        reader::read(&disk.inputs(), described, defaults, &Manifest::default(), &mut disk)
    }

    /// The manifest, unless anything is wrong.
    pub(super) fn valid(self) -> Result<Manifest, Vec<String>> {
        let blames = self.blame.into_iter().chain(conflicts::find(&self.manifest, &Manifest::default()));
        let errors = Vec::from_iter(self.outages.into_iter().chain(blames.flat_map(|blame| blame.errors)));
        if errors.is_empty() { Ok(self.manifest) } else { Err(errors) }
    }
}

/// What the errors of a whole file are blamed on. No service has such a name.
pub(super) fn subject_of(file: &Path) -> String {
    format!("\0{}", file.display())
}

impl Manifest {
    /// Whether a listener serves `host` with a certificate that names it.
    pub(super) fn has_certificate(&self, host: &Host) -> bool {
        // A certificate's wildcard stands for one label.
        let names = |named: &Host| match named {
            Host::Subdomains(parent) => named == host || covers_host(&Host::OneLabel(parent.clone()), host),
            _ => named == host,
        };
        let mut certified = self.listeners.values().flat_map(|listener| &listener.certified);
        certified.any(|(listed, named)| covers_host(listed, host) && names(named))
    }

    /// The services that are not workers.
    pub(super) fn servers(&self) -> impl Iterator<Item = (&String, &Service)> {
        self.services.iter().filter(|(_, service)| !service.worker)
    }

    pub(super) fn access(&self) -> Access {
        let mut access = Access::default();
        for (name, service) in &self.services {
            let mut published = Published {
                is_port_public: !service.port_ip.is_loopback(),
                source: service.source.clone(),
                hosts: Vec::new(),
                port: None,
                guards: service.guards.clone(),
            };
            if !service.worker {
                published.hosts.clone_from(&service.hosts);
                published.port = service.port.as_ref().map(|(port, _)| *port);
            }
            access.services.insert(name.clone(), published);
        }
        access.listeners = self.listeners.iter().map(|(port, listener)| (*port, listener.source.clone())).collect();
        access
    }

    /// The services that may have lost an address to a mistake. A line that is wrongly indented is blamed on another.
    pub(super) fn doubted(&self, blame: Option<&Blame>) -> BTreeSet<String> {
        let Some(blame) = blame else { return BTreeSet::new() };
        let is_confined = !blame.is_general && blame.by_subject.keys().all(|name| self.services.contains_key(name));
        self.services.keys().filter(|name| !is_confined || blame.by_subject.contains_key(*name)).cloned().collect()
    }

    /// Blames the removals that may only be the effect of a mistake, as when wrong indentation makes one app a part of
    /// another. Returns the earlier services that are missing for such a reason.
    pub(super) fn find_hidden(
        &self,
        earlier: &Manifest,
        declared: &BTreeMap<Source, Vec<String>>,
        errors: &Errors,
    ) -> BTreeSet<String> {
        let may_hide = |file: &PathBuf, word: &String| {
            let apps = declared.get(&Source::File(file.clone())).map(Vec::as_slice).unwrap_or_default();
            let broken = apps.iter().filter(|app| errors.blames(app)).count();
            let is_mentioned = || self.files.get(file).is_some_and(|text| access::words(text).contains(word));
            broken > 0 && (broken == apps.len() || is_mentioned())
        };
        let missing =
            |file: &PathBuf, what: &str| format!("{}: {what} is missing, perhaps by a mistake", file.display());
        for (port, old) in earlier.listeners.iter().filter(|(port, _)| !self.listeners.contains_key(port)) {
            if let Source::File(file) = &old.source
                && may_hide(file, &port.to_string())
            {
                errors.add_about(&subject_of(file), missing(file, &format!("the listener on port {port}")));
            }
        }
        let mut hidden = BTreeSet::new();
        for (name, old) in earlier.services.iter().filter(|(name, _)| !self.services.contains_key(*name)) {
            let Source::File(file) = &old.source else { continue };
            if errors.blames(&subject_of(file)) || errors.blames(name) {
                hidden.insert(name.clone());
            } else if may_hide(file, name) {
                errors.add_about(name, missing(file, name));
                hidden.insert(name.clone());
            }
        }
        hidden
    }

    /// A service that is not published is closed to other machines, which is what any such check is for.
    pub(super) fn check_foreign_guards(&mut self, errors: &Errors) {
        for (name, service) in &mut self.services {
            let is_published = !service.hosts.is_empty() || service.port.is_some();
            let is_guarded = service.guards.as_ref().is_some_and(|guards| guards.controls_access());
            let guards = service.form.name("guards");
            for check in &service.foreign_checks {
                let place = &check.place;
                if is_published && !(check.is_visibility && is_guarded) {
                    let advice = format!("replace it with {guards}, or remove the service's hosts and port");
                    errors.add_about(
                        name,
                        format_args!("{place}: has no effect here, and {name} is published; {advice}"),
                    );
                    service.guards = Some(Guards::closed());
                } else if !check.is_visibility {
                    self.notes.push(format!("{place}: is ignored; set {guards} before you publish {name}"));
                }
            }
        }
    }

    pub(super) fn check_needs(&mut self, hidden: &BTreeSet<String>, defaults: &Defaults, errors: &Errors) {
        let names = BTreeSet::from_iter(self.services.keys().cloned());
        for service in self.services.values_mut() {
            let is_left_alone = |name: &String| self.left_alone.contains_key(name) && !names.contains(name);
            for entry in service.needs.extract_if(.., |entry| is_left_alone(&entry.service)) {
                self.notes.push(format!("{}: {} is left alone, so no request wakes it", entry.place, entry.service));
            }
        }
        let all = self.services.iter().map(|(name, service)| (name.as_str(), &service.needs[..]));
        let all = all.chain(hidden.iter().map(|name| (name.as_str(), &[][..])));
        needs::check(&all.collect(), defaults, errors);
        for entry in self.services.values().flat_map(|service| &service.needs).filter(|entry| entry.is_awaited) {
            let Some(dependency) = self.services.get(&entry.service) else { continue };
            let is_unprobed = |template: &Template| {
                template.worker && template.container.is_none() && template.worker_probe().is_none()
            };
            if dependency.templates.last().is_some_and(|(_, template)| is_unprobed(template)) {
                let key = if dependency.form == Form::Knative { "readinessProbe" } else { "readiness-command" };
                let effect = "so it counts as ready as soon as its process has started";
                self.notes.push(format!("{}: {} has no {key}, {effect}", entry.place, entry.service));
            }
        }
    }
}

/// `NAME.localhost`, or with Knative's pattern `TAG-NAME.localhost`.
pub(super) fn local_host(service: &str, tag: Option<&str>) -> Host {
    Host::Exact(tag.map_or_else(|| format!("{service}.localhost"), |tag| format!("{tag}-{service}.localhost")).into())
}
