//! Reads all files and containers into one [`Manifest`]. A file has Knative Services, lists of them, and
//! documents with `apps` or `ingress`.

use super::annotations::{NEEDS, Own};
use super::apps;
use super::containers::Containers;
use super::defaults::Defaults;
use super::guards::Checks;
use super::knative_service;
use super::mistakes::Mistake;
use super::needs;
use super::service::{Context, Service, hosts, port};
use super::template::Template;
use super::triggers::{self, Sources};
use super::yaml::{self, Errors, Field};
use crate::compose::Described;
use input::yaml::Node;
use routes::{Certificate, Host};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Of all `NAME_URL` variables, which the reaper takes in one message with a pod's command.
const URL_BYTES_MAX: usize = 92 << 10;
/// What one of them takes beside the name.
const URL_BYTES: usize = 42;

/// What the files and the containers say.
#[derive(Default)]
pub(super) struct Manifest {
    pub(super) services: BTreeMap<String, Service>,
    /// Further ports that serve all services by host.
    pub(super) listeners: BTreeMap<u16, Listener>,
    /// Documents of other kinds, and fields that have no effect.
    pub(super) notes: Vec<String>,
    pub(super) mistakes: Vec<Mistake>,
}

pub(super) struct Listener {
    pub(super) place: String,
    pub(super) public_port: Option<u16>,
    /// `None` without TLS.
    pub(super) certificates: Option<Vec<(Host, Arc<Certificate>)>>,
}

struct Reader<'a> {
    manifest: Manifest,
    context: Context<'a>,
    errors: &'a Errors,
}

/// One version of the files and the containers.
pub(super) struct Edit {
    pub(super) manifest: Result<Manifest, Vec<String>>,
    /// The guards of the services that could be read, even if the manifest is invalid.
    pub(super) guards: Checks,
}

/// Also returns the certificate, key and environment files that the result depends on.
pub(super) fn read(files: &[PathBuf], described: &Described, defaults: &Defaults) -> (Edit, Vec<PathBuf>) {
    let errors = Errors::default();
    let trees: Vec<_> =
        files.iter().map(|file| yaml::read(file).map_err(|error| errors.add(error)).unwrap_or_default()).collect();
    let mut documents = Vec::new();
    for (file, trees) in files.iter().zip(&trees) {
        let folder: PathBuf =
            std::path::absolute(file).ok().and_then(|file| Some(file.parent()?.to_owned())).unwrap_or_default();
        let found = trees.iter().flat_map(|tree| unlisted(Field::root(tree, file, &errors)));
        documents.extend(found.map(|document| (document, folder.clone())));
    }
    let listed = described.as_deref().map_err(|error| errors.add(error)).unwrap_or_default();
    let containers = Containers::new(listed, defaults.has_several_projects);
    let context = Context {
        defaults,
        sources: Sources::new(documents.iter().map(|(document, _)| document)),
        dependencies: dependencies(files.iter().zip(&trees), &containers),
        notes: Vec::new(),
        mistakes: Vec::new(),
        other_files: Vec::new(),
    };
    let mut reader = Reader { manifest: Manifest::default(), context, errors: &errors };
    let others: Vec<_> = documents.iter().filter(|(document, folder)| !reader.document(document, folder)).collect();
    for (container, labels) in containers.each(&errors) {
        let service = containers.read(container, &labels, &mut reader.context);
        reader.add(service);
    }
    others.into_iter().for_each(|(document, _)| reader.note_if_unused(document));
    let Reader { manifest, context: Context { notes, mistakes, other_files, .. }, .. } = reader;
    let mut manifest = Manifest { notes, mistakes, ..manifest };
    manifest.check_conflicts(&errors);
    // Without the containers, the needs that name them would be reported too.
    if described.is_ok() {
        manifest.check_needs(defaults, &errors);
    }
    (Edit { guards: manifest.guards(), manifest: errors.or(manifest) }, other_files)
}

/// The names that any service needs. A worker is read differently if it is among them, so they are found first.
fn dependencies<'a>(
    files: impl Iterator<Item = (&'a PathBuf, &'a Vec<Node>)>,
    containers: &Containers<'_>,
) -> BTreeSet<String> {
    // Reading the services reports these errors again.
    let errors = Errors::default();
    let roots = files.flat_map(|(file, trees)| trees.iter().map(|tree| Field::root(tree, file, &errors)));
    // A service's last document has its needs.
    let mut by_service = BTreeMap::new();
    for document in roots.flat_map(unlisted) {
        by_service.extend(knative_service::needs(&document));
        by_service
            .extend(document.get("apps").entries().map(|(name, app)| (name, needs::read(&Own::Keys(app).get(NEEDS)))));
    }
    let of_containers = containers.each(&errors).map(|(container, labels)| containers.needs(container, &labels));
    by_service.into_values().chain(of_containers).flatten().map(|entry| entry.service).collect()
}

/// The items of a list, or the document itself.
fn unlisted(document: Field<'_>) -> Vec<Field<'_>> {
    match document.get("kind").text() {
        Some("List" | "ServiceList") => document.get("items").items().into_iter().flat_map(unlisted).collect(),
        _ => vec![document],
    }
}

/// What a document is that is meant for another program.
fn meant_for_other(document: &Field<'_>) -> Option<&'static str> {
    let ingress = document.get("ingress");
    if document.get("revisions").exists() || ["routes", "upstreams"].iter().any(|key| ingress.get(key).exists()) {
        return Some(
            "this is a route file of the `activator` program (docs/ingress.md); \
             `up` routes by its services' hosts, and takes only ingress.listeners",
        );
    }
    document.get("services").exists().then_some(
        "this looks like a Compose file; run `docker compose create`, and then `zeroscale up --compose PROJECT` \
         (docs/containers.md). To run commands, list them under `apps`",
    )
}

impl Reader<'_> {
    /// Returns false for a document of another kind.
    fn document(&mut self, document: &Field<'_>, folder: &Path) -> bool {
        let kind = document.get("kind");
        let version = document.get("apiVersion");
        let is_ours = document.entries().any(|(key, _)| ["apps", "ingress"].contains(&key));
        match (kind.text(), version.text()) {
            (None, None) if let Some(advice) = meant_for_other(document) => document.error(advice),
            (None, None) if is_ours => self.apps_and_ingress(document, folder),
            (Some("Service"), Some(knative_service::API_VERSION)) => {
                let service = knative_service::read(document, folder, &mut self.context);
                self.add(service);
            }
            (Some("Service"), other) if other != Some("v1") => version.error("must be serving.knative.dev/v1"),
            (Some(other), Some(group)) if !group.starts_with("serving.knative.dev") || other == "DomainMapping" => {
                return false;
            }
            _ => kind.error(
                "must be Service, with apiVersion serving.knative.dev/v1, unless the document has `apps`; \
                 docs/up.md has an example, and `zeroscale run` needs no file",
            ),
        }
        true
    }

    fn apps_and_ingress(&mut self, document: &Field<'_>, folder: &Path) {
        for (key, field) in document.entries() {
            match key {
                "apps" => {
                    for (name, app) in field.required().entries() {
                        let service = apps::read(name, &app, folder, &mut self.context);
                        self.add(service);
                    }
                }
                "ingress" => {
                    let listeners = field.required().only("listeners").get("listeners");
                    listeners.items().into_iter().for_each(|listener| self.listener(listener, folder));
                }
                // As in a Compose file, such a key holds anchors for the others.
                _ if key.starts_with("x-") => {}
                _ => field.unknown(key, ["apps", "ingress"].into_iter()),
            }
        }
    }

    fn add(&mut self, read: Option<(String, Service)>) {
        let Some((name, mut service)) = read else { return };
        if let Some(earlier) = self.manifest.services.remove(&name) {
            if !service.may_follow(&earlier) {
                self.errors.add(format_args!("{}: {name} is already defined at {}", service.place, earlier.place));
            }
            service.templates.splice(..0, earlier.templates);
        }
        self.manifest.services.insert(name, service);
    }

    fn note_if_unused(&mut self, document: &Field<'_>) {
        let kind = document.get("kind");
        let group = document.get("apiVersion").text().unwrap_or_default();
        let is_used = match kind.text() {
            Some("Secret" | "TriggerAuthentication") => self.context.sources.are_used(),
            _ => triggers::target(document).is_some_and(|name| self.manifest.services.contains_key(name)),
        };
        let note = format!("{}: skipping {} of {group}", kind.place(), kind.text().unwrap_or_default());
        self.context.notes.extend((!is_used).then_some(note));
    }

    fn listener(&mut self, listener: Field<'_>, folder: &Path) {
        let listener = listener.only("port publicPort certificates");
        let list = listener.get("certificates");
        let certificates = list.items().into_iter().filter_map(|entry| self.certificate(entry, folder)).flatten();
        let certificates = list.exists().then(|| certificates.collect());
        let field = listener.get("port").required();
        let public_port = port(&listener.get("publicPort"));
        let Some(port) = port(&field) else { return };
        let listener = Listener { place: field.place(), public_port, certificates };
        if self.manifest.listeners.insert(port, listener).is_some() {
            field.error("another listener has this port");
        }
    }

    fn certificate(&mut self, entry: Field<'_>, folder: &Path) -> Option<Vec<(Host, Arc<Certificate>)>> {
        let entry = entry.only("certificate key hosts");
        let [chain, key] = ["certificate", "key"].map(|name| {
            let field = entry.get(name).required();
            let path = folder.join(field.text()?);
            self.context.other_files.push(path.clone());
            let bytes = yaml::bytes(&path).map_err(|error| field.error(format_args!("{}: {error}", path.display())));
            Some((path, bytes.ok()?))
        });
        let ((path, chain), (_, key)) = chain.zip(key)?;
        plumbing::net::tls::certified_key(&chain, &key).map_err(|error| entry.error(error)).ok()?;
        let pair = Arc::new(Certificate { name: path.to_string_lossy().into(), chain, key });
        let hosts = Some(hosts(&entry.get("hosts"))).filter(|hosts| !hosts.is_empty()).unwrap_or(vec![Host::Any]);
        Some(hosts.into_iter().map(|host| (host, pair.clone())).collect())
    }
}

impl Manifest {
    /// The services that are not workers.
    pub(super) fn servers(&self) -> impl Iterator<Item = (&String, &Service)> {
        self.services.iter().filter(|(_, service)| !service.worker)
    }

    pub(super) fn guards(&self) -> Checks {
        self.services.iter().filter_map(|(name, service)| Some((name.clone(), service.guards.clone()?))).collect()
    }

    fn check_needs(&mut self, defaults: &Defaults, errors: &Errors) {
        let all = self.services.iter().map(|(name, service)| (name.as_str(), &service.needs[..]));
        needs::check(&all.collect(), defaults, errors);
        for entry in self.services.values().flat_map(|service| &service.needs).filter(|entry| entry.is_awaited) {
            let latest = self.services.get(&entry.service).and_then(|dependency| dependency.templates.last());
            let is_unprobed = |it: &Template| it.worker && it.container.is_none() && it.probe.of_worker().is_none();
            if latest.is_some_and(|(_, template)| is_unprobed(template)) {
                let effect = "has no readinessProbe or readiness-command, so it counts as ready as soon as its process has started";
                self.notes.push(format!("{}: {} {effect}", entry.place, entry.service));
            }
        }
    }

    fn check_conflicts(&self, errors: &Errors) {
        let mut ports: BTreeSet<u16> = self.listeners.keys().copied().collect();
        let mut owners = BTreeMap::new();
        let mut url_bytes = 0;
        for (name, service) in self.servers() {
            if let Some((port, place)) = service.port.as_ref().filter(|(port, _)| !ports.insert(*port)) {
                errors.add(format_args!("{place}: another service or listener has port {port}"));
            }
            let tags = service.traffic.iter().filter_map(|target| target.tag.as_deref());
            let local = tags.map(Some).chain([None]).map(|tag| local_host(name, tag));
            for host in local.chain(service.hosts.iter().cloned()) {
                if let Some(other) = owners.insert(host.clone(), name).filter(|other| *other != name) {
                    let (Host::Exact(text) | Host::Subdomains(text) | Host::OneLabel(text)) = host else {
                        errors.add(format_args!("{}: {other} has the host * too", service.place));
                        continue;
                    };
                    errors.add(format_args!("{}: {other} has the host {text} too", service.place));
                }
            }
            url_bytes += name.len() + URL_BYTES;
            if url_bytes > URL_BYTES_MAX {
                return errors.add(format_args!("{}: too many services; their URLs exceed 92 KiB", service.place));
            }
        }
    }
}

/// `NAME.localhost`, or with Knative's pattern `TAG-NAME.localhost`.
pub(super) fn local_host(service: &str, tag: Option<&str>) -> Host {
    Host::Exact(tag.map_or_else(|| format!("{service}.localhost"), |tag| format!("{tag}-{service}.localhost")).into())
}
