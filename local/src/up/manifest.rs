//! Reads all files into one [`Manifest`]: Knative Services, lists of them, and `ingress` documents.

use super::annotations::{GUARDS, HOSTS, NEEDS, OF_REQUESTS, Own, PORT, WORKER};
use super::defaults::Defaults;
use super::guards::{self, Checks};
use super::ignored;
use super::needs;
use super::revision;
use super::template::{self, Template};
use super::traffic::{self, Target};
use super::triggers::{self, Sources, Triggers};
use super::yaml::{self, Errors, Field};
use crate::settings::NAME_MAX;
use input::yaml::Node;
use policy::compat::Compat;
use routes::internal::Guards;
use routes::{Certificate, Host, ServiceRules};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const SERVING: &str = "serving.knative.dev/v1";
/// Of all `NAME_URL` variables, which the reaper takes in one message with a pod's command.
const URL_BYTES_MAX: usize = 92 << 10;
/// What one of them takes beside the name.
const URL_BYTES: usize = 42;

/// What the files say.
#[derive(Default)]
pub(super) struct Manifest {
    pub(super) services: BTreeMap<String, Service>,
    /// Further ports that serve all services by host.
    pub(super) listeners: BTreeMap<u16, Listener>,
    /// Documents of other kinds, and fields that have no effect.
    pub(super) notes: Vec<String>,
}

pub(super) struct Service {
    /// Where its name is written, as the start of an error.
    pub(super) place: String,
    /// The last is the latest. Those before it have names.
    pub(super) templates: Vec<(Option<Name>, Arc<Template>)>,
    pub(super) traffic: Vec<Target>,
    /// Beside `NAME.localhost`.
    pub(super) hosts: Vec<Host>,
    pub(super) port: Option<(u16, String)>,
    pub(super) rules: Option<Arc<ServiceRules>>,
    /// They do not apply to its siblings' requests.
    pub(super) guards: Option<Arc<Guards>>,
    /// It has no route and no URL.
    pub(super) worker: bool,
    pub(super) triggers: Option<Arc<Triggers>>,
    pub(super) needs: Vec<needs::Entry>,
    /// Another service needs it.
    pub(super) is_dependency: bool,
}

/// A name and its place.
pub(super) type Name = (String, String);

pub(super) struct Listener {
    pub(super) place: String,
    pub(super) public_port: Option<u16>,
    /// `None` without TLS.
    pub(super) certificates: Option<Vec<(Host, Arc<Certificate>)>>,
}

struct Reader<'a> {
    manifest: Manifest,
    defaults: &'a Defaults,
    sources: Sources<'a>,
    /// The services that others need.
    dependencies: BTreeSet<String>,
    /// The certificate and key files that were named.
    other_files: Vec<PathBuf>,
}

/// One version of the files.
pub(super) struct Edit {
    pub(super) manifest: Result<Manifest, Vec<String>>,
    /// The guards of the Services that could be read, even if the manifest is invalid.
    pub(super) guards: Checks,
}

/// What the files say, and the certificate and key files that this depends on.
pub(super) fn read(files: &[PathBuf], defaults: &Defaults) -> (Edit, Vec<PathBuf>) {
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
    let sources = Sources::new(documents.iter().map(|(document, _)| document));
    let dependencies = dependencies(files.iter().zip(&trees));
    let mut reader = Reader { manifest: Manifest::default(), defaults, sources, dependencies, other_files: Vec::new() };
    let others: Vec<_> = documents.iter().filter(|(document, folder)| !reader.document(document, folder)).collect();
    others.into_iter().for_each(|(document, _)| reader.note_if_unused(document));
    let Reader { mut manifest, other_files, .. } = reader;
    manifest.check_conflicts(&errors);
    manifest.check_needs(defaults, &errors);
    (Edit { guards: manifest.guards(), manifest: errors.or(manifest) }, other_files)
}

/// The names that any Service needs. A worker is read differently if it is among them, so they are found first.
fn dependencies<'a>(files: impl Iterator<Item = (&'a PathBuf, &'a Vec<Node>)>) -> BTreeSet<String> {
    // Reading the Services reports these errors again.
    let errors = Errors::default();
    let roots = files.flat_map(|(file, trees)| trees.iter().map(|tree| Field::root(tree, file, &errors)));
    let mut by_service = BTreeMap::new();
    for document in roots.flat_map(unlisted) {
        if document.get("apiVersion").text() == Some(SERVING) && document.get("kind").text() == Some("Service") {
            let template = document.get("spec").get("template");
            let [own, of_template] = [&document, &template].map(|object| object.get("metadata").get("annotations"));
            let entries = needs::read(&Own::unchecked(own, of_template).get(NEEDS));
            by_service.insert(document.get("metadata").get("name").text(), entries);
        }
    }
    by_service.into_values().flatten().map(|entry| entry.service).collect()
}

/// The items of a list, or the document itself.
fn unlisted(document: Field<'_>) -> Vec<Field<'_>> {
    match document.get("kind").text() {
        Some("List" | "ServiceList") => document.get("items").items().into_iter().flat_map(unlisted).collect(),
        _ => vec![document],
    }
}

impl Reader<'_> {
    /// Returns false for a document of another kind.
    fn document(&mut self, document: &Field<'_>, folder: &Path) -> bool {
        let kind = document.get("kind");
        let version = document.get("apiVersion");
        match (kind.text(), version.text()) {
            (None, None) if document.get("ingress").exists() => {
                let listeners = document.clone().only("ingress").get("ingress").only("listeners").get("listeners");
                listeners.items().into_iter().for_each(|listener| self.listener(listener, folder));
            }
            (Some("Service"), Some(SERVING)) => self.service(document, folder),
            (Some("Service"), other) if other != Some("v1") => version.error("must be serving.knative.dev/v1"),
            (Some(other), Some(group)) if !group.starts_with("serving.knative.dev") || other == "DomainMapping" => {
                return false;
            }
            _ => kind.error(
                "must be Service, with apiVersion serving.knative.dev/v1; docs/up.md has an example, \
                 and `zeroscale run` needs no file",
            ),
        }
        true
    }

    fn note_if_unused(&mut self, document: &Field<'_>) {
        let kind = document.get("kind");
        let group = document.get("apiVersion").text().unwrap_or_default();
        let is_used = match kind.text() {
            Some("Secret" | "TriggerAuthentication") => self.sources.are_used(),
            _ => triggers::target(document).is_some_and(|name| self.manifest.services.contains_key(name)),
        };
        let note = format!("{}: skipping {} of {group}", kind.place(), kind.text().unwrap_or_default());
        self.manifest.notes.extend((!is_used).then_some(note));
    }

    fn service(&mut self, document: &Field<'_>, folder: &Path) {
        let document = document.clone().only("apiVersion kind metadata spec status");
        let metadata = metadata(&document);
        let spec = document.get("spec").only("template traffic");
        let field = spec.get("template").required().only("metadata spec");
        let own = Own::new(metadata.get("annotations"), self::metadata(&field).get("annotations"));
        let notes = &mut self.manifest.notes;
        notes.extend([&metadata, &field.get("metadata")].into_iter().flat_map(ignored::of_metadata));
        let is_dependency = metadata.get("name").text().is_some_and(|name| self.dependencies.contains(name));
        let mut template = template::read(&field, &own, folder, self.defaults.concurrency(), is_dependency, notes);
        let triggers =
            self.sources.of(metadata.get("name").text().unwrap_or_default(), &own, &field.get("spec"), &template);
        if triggers::imply_bounds(&mut template, triggers.as_ref(), is_dependency) {
            own.get(WORKER).error(
                "nothing would wake it; add triggers with an event source, or a min-scale of 1, \
                 or name it in the needs of another service",
            );
        }
        let needs = needs::read(&own.get(NEEDS));
        if !needs.is_empty() && self.defaults.compat == Compat::Strict {
            own.get(NEEDS).error("--compat strict scales on requests only");
        }
        for (key, problem) in revision::check(&template, triggers.is_some(), self.defaults) {
            own.get(&key).error(problem);
        }
        let worker = template.worker;
        if worker {
            let fields = OF_REQUESTS.iter().map(|key| own.get(key)).chain([spec.get("traffic")]);
            fields.filter(yaml::is_set).for_each(|field| field.error("a worker serves no requests"));
        }
        let Some((name, place)) = label(&metadata.get("name").required(), NAME_MAX) else { return };
        // A pod's name is six characters longer.
        let revision = label(&field.get("metadata").get("name"), 57);
        if revision.as_ref().is_some_and(|(revision, _)| !revision.starts_with(&format!("{name}-"))) {
            field.get("metadata").get("name").error(format_args!("must start with `{name}-`"));
        }
        let earlier = self.manifest.services.remove(&name);
        let is_distinct =
            |(other, _): &(Option<Name>, _)| other.as_ref().zip(revision.as_ref()).is_some_and(|(a, b)| a.0 != b.0);
        if let Some(earlier) = earlier.as_ref().filter(|earlier| !earlier.templates.iter().all(is_distinct)) {
            metadata.get("name").error(format_args!("{name} is already defined at {}", earlier.place));
        }
        let mut templates = earlier.map(|earlier| earlier.templates).unwrap_or_default();
        templates.push((revision, Arc::new(template)));
        let saved_as = document.get("status").get("latestCreatedRevisionName").text();
        let annotations = [metadata.get("annotations"), self::metadata(&field).get("annotations")];
        let guards = guards::read(&own.get(GUARDS), folder);
        let service = Service {
            place,
            templates,
            traffic: traffic::read(&spec.get("traffic"), saved_as),
            hosts: hosts(&own.get(HOSTS)),
            port: port(&own.get(PORT)).map(|port| (port, own.get(PORT).place())),
            rules: Some(own.rules()).filter(|rules| *rules != ServiceRules::default()).map(Arc::new),
            worker,
            triggers: triggers.map(Arc::new),
            needs,
            is_dependency,
            guards: if annotations.iter().any(guards::are_mistyped) { Some(Guards::closed()) } else { guards },
        };
        self.manifest.services.insert(name, service);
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
            self.other_files.push(path.clone());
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
            if latest.is_some_and(|(_, template)| template.worker && template.probe.of_worker().is_none()) {
                let effect = "has no readinessProbe, so it counts as ready as soon as its process has started";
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

fn metadata<'a>(object: &Field<'a>) -> Field<'a> {
    object.get("metadata").only(
        "name annotations labels namespace creationTimestamp deletionGracePeriodSeconds deletionTimestamp finalizers
        generateName generation managedFields ownerReferences resourceVersion selfLink uid",
    )
}

/// A name that can be part of a host name and of a variable's name.
pub(super) fn label(field: &Field<'_>, length_max: usize) -> Option<Name> {
    let name = field.text()?;
    let legal = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    if legal && name.len() <= length_max && name.starts_with(char::is_alphabetic) && !name.ends_with('-') {
        return Some((name.to_owned(), field.place()));
    }
    field.invalid(format_args!(
        "{name:?} must be up to {length_max} lowercase letters, digits or `-`, start with a letter and not end with `-`"
    ))
}

fn port(field: &Field<'_>) -> Option<u16> {
    field.parse("a port number").map(NonZeroU16::get)
}

fn hosts(field: &Field<'_>) -> Vec<Host> {
    let parse = |field: &Field<'_>| {
        let hosts = field.words().into_iter().map(|host| host.parse().map_err(|error| field.error(error)));
        Some(hosts.flatten().collect())
    };
    // `*.example` is not valid YAML, so only a JSON array is parsed again.
    let is_array = field.words().first().is_some_and(|first| first.starts_with("[\""));
    if is_array { field.embedded(parse) } else { parse(field) }.unwrap_or_default()
}
