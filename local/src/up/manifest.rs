//! Reads all files and containers into one [`Manifest`]. A file has Knative Services, lists of them, and
//! documents with `apps` or `ingress`.

use super::access::{Access, Published, Reading};
use super::annotations::{NEEDS, Own};
use super::containers::{Containers, LeftAlone};
use super::defaults::Defaults;
use super::isolation::Broken;
use super::mistakes::Mistake;
use super::named_files::NamedFiles;
use super::service::{Context, Service, Source, hosts, port};
use super::stray_guards::{self, Strays};
use super::template::Template;
use super::triggers::{self, Sources};
use super::yaml::{self, Blame, Errors, Field};
use super::{apps, guards, knative_service, needs, urls};
use crate::compose::Described;
use input::yaml::Node;
use routes::guards::Guards;
use routes::host::covers as covers_host;
use routes::{Certificate, Host};
use runtime::tls::pem;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use supervisor::config::Form;

/// Of all `ZEROSCALE_URL_NAME` variables, which the reaper takes in one message with a pod's command.
const URL_BYTES_MAX: usize = 120 << 10;
/// What one of them takes beside the name.
const URL_BYTES: usize = 52;

/// What the files and the containers say.
#[derive(Default)]
pub(super) struct Manifest {
    pub(super) services: BTreeMap<String, Service>,
    /// Further ports that serve all services by host.
    pub(super) listeners: BTreeMap<u16, Listener>,
    /// Each host that a certificate is listed for, with each name in that certificate.
    certified: Vec<(Host, Host)>,
    /// Documents of other kinds, and fields that have no effect.
    pub(super) notes: Vec<String>,
    pub(super) mistakes: Vec<Mistake>,
    /// The names that containers have, whatever has become of them.
    pub(super) containers: BTreeSet<String>,
    pub(super) left_alone: BTreeMap<String, LeftAlone>,
    /// The services whose description has an error.
    pub(super) broken: BTreeMap<String, Broken>,
}

pub(super) struct Listener {
    pub(super) place: String,
    source: Source,
    pub(super) public_port: Option<u16>,
    /// `None` without TLS.
    pub(super) certificates: Option<Vec<(Host, Arc<Certificate>)>>,
}

struct Reader<'a> {
    manifest: Manifest,
    context: Context<'a>,
    errors: &'a Errors,
    /// The certificates and keys that were named.
    tls_files: Vec<PathBuf>,
}

/// One version of the files and the containers.
#[derive(Default)]
pub(super) struct Edit {
    /// As far as it could be read.
    pub(super) manifest: Manifest,
    /// Its subjects are services. `None` if there is no error.
    pub(super) blame: Option<Blame>,
    pub(super) reading: Reading,
    /// Why the engine or a project cannot be used.
    pub(super) outages: Vec<String>,
}

impl Edit {
    /// The manifest, unless anything is wrong.
    pub(super) fn valid(self) -> Result<Manifest, Vec<String>> {
        let errors = [self.outages, self.blame.map(|blame| blame.errors).unwrap_or_default()].concat();
        if errors.is_empty() { Ok(self.manifest) } else { Err(errors) }
    }
}

/// The other files that an [`Edit`] depends on.
#[derive(Default)]
pub(super) struct Depends {
    pub(super) passwords: Vec<PathBuf>,
    /// Certificates, keys and environment files.
    pub(super) others: Vec<PathBuf>,
}

/// With `salvages`, a syntax error in one app does not hide the other apps of its file.
pub(super) fn read(files: &[PathBuf], described: &Described, defaults: &Defaults, salvages: bool) -> (Edit, Depends) {
    let errors = Errors::default();
    let (texts, trees): (Vec<_>, Vec<_>) = files.iter().map(|file| yaml::read(file, &errors, salvages)).unzip();
    let mut documents = Vec::new();
    for (file, trees) in files.iter().zip(&trees) {
        let found = trees.iter().flat_map(|tree| unlisted(Field::root(tree, file, &errors)));
        documents.extend(found.map(|document| (document, file)));
    }
    let mut dependencies = dependencies(files.iter().zip(&trees));
    let containers = Containers::new(&described.containers, dependencies.clone(), defaults);
    dependencies.extend(containers.dependencies());
    let context = Context {
        defaults,
        sources: Sources::new(documents.iter().map(|(document, _)| document)),
        dependencies,
        notes: Vec::new(),
        mistakes: Vec::new(),
        files: NamedFiles::default(),
        source: Source::Containers,
    };
    let mut reader = Reader { manifest: Manifest::default(), context, errors: &errors, tls_files: Vec::new() };
    let others: Vec<_> = documents.iter().filter(|(document, file)| !reader.document(document, file)).collect();
    reader.context.source = Source::Containers;
    for (container, labels) in containers.each(&errors) {
        let name = containers.name_of(container);
        errors.about(&name, || {
            let service = containers.read(container, &labels, &mut reader.context);
            reader.add(service);
        });
        reader.manifest.containers.insert(name);
    }
    reader.manifest.left_alone = containers.left_alone(&mut reader.context.notes);
    for (document, _) in others {
        reader.note_if_unused(document);
        reader.heed_metadata(document);
    }
    let Reader { manifest, context: Context { notes, mistakes, files: named, .. }, tls_files, .. } = reader;
    let mut manifest = Manifest { notes, mistakes, ..manifest };
    manifest.check_conflicts(&errors);
    manifest.check_foreign_guards(&errors);
    manifest.check_needs(defaults, &errors);
    manifest.mistakes.extend(urls::without_prefix(&manifest));
    let blame = errors.blame();
    let texts = files.iter().cloned().map(Source::File).zip(texts).filter(|(_, text)| !text.is_empty());
    let of_containers = [(Source::Containers, containers.text())];
    let reading = Reading {
        access: manifest.access(),
        texts: texts.chain(of_containers).collect(),
        doubted: manifest.doubted(blame.as_ref()),
    };
    let depends = Depends {
        passwords: named.password_paths().cloned().collect(),
        others: named.environment_paths().cloned().chain(tls_files).collect(),
    };
    (Edit { manifest, blame, reading, outages: described.outages.clone() }, depends)
}

/// The names that the files' services need. A worker is read differently if it is among them, so they are found first.
fn dependencies<'a>(files: impl Iterator<Item = (&'a PathBuf, &'a Vec<Node>)>) -> BTreeSet<String> {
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
    by_service.into_values().flatten().map(|entry| entry.service).collect()
}

/// The items of a list, or the document itself.
fn unlisted(document: Field<'_>) -> Vec<Field<'_>> {
    match document.get("kind").text() {
        Some("List" | "ServiceList") => {
            stray_guards::of_entry("metadata", &document.get("metadata"));
            document.get("items").items().into_iter().flat_map(unlisted).collect()
        }
        _ => vec![document],
    }
}

/// What a document is that is meant for another program.
fn meant_for_other(document: &Field<'_>) -> Option<&'static str> {
    let ingress = document.get("ingress");
    if document.get("revisions").exists() || ["routes", "upstreams"].iter().any(|key| ingress.get(key).exists()) {
        return Some(
            "this is a route file of the `activator` program (docs/reference/routes.md); \
             `up` routes by its services' hosts, and takes only ingress.listeners",
        );
    }
    document.get("services").exists().then_some(
        "this looks like a Compose file; run `docker compose up -d`, and then `zeroscale up --compose PROJECT` \
         (docs/machine/containers.md). To run commands, list them under `apps`",
    )
}

impl Reader<'_> {
    /// Returns false for a document of another kind.
    fn document(&mut self, document: &Field<'_>, file: &Path) -> bool {
        self.context.source = Source::File(file.to_owned());
        let absolute = std::path::absolute(file).unwrap_or_default();
        let folder = absolute.parent().unwrap_or(Path::new(""));
        let kind = document.get("kind");
        let version = document.get("apiVersion");
        let is_ours = document.entries().any(|(key, _)| ["apps", "ingress"].contains(&key));
        let errors = self.errors;
        match (kind.text(), version.text()) {
            (None, None) if let Some(advice) = meant_for_other(document) => document.error(advice),
            (None, None) if is_ours => self.apps_and_ingress(document, folder),
            (Some("Service"), Some(knative_service::API_VERSION)) => {
                let name = document.get("metadata").get("name").text();
                let mut read = || {
                    let service = knative_service::read(document, folder, &mut self.context);
                    self.add(service);
                };
                match name {
                    Some(name) => errors.about(name, read),
                    None => read(),
                }
            }
            (Some("Service"), other) if other != Some("v1") => version.error("must be serving.knative.dev/v1"),
            (Some(other), Some(group)) if !group.starts_with("serving.knative.dev") || other == "DomainMapping" => {
                return false;
            }
            _ => kind.error(
                "must be Service, with apiVersion serving.knative.dev/v1, unless the document has `apps`; \
                 docs/machine/apps.md has an example, and `zeroscale run` needs no file",
            ),
        }
        true
    }

    fn apps_and_ingress(&mut self, document: &Field<'_>, folder: &Path) {
        let mut strays = Vec::new();
        for (key, field) in document.entries() {
            match key {
                "apps" => {
                    self.apps(&field.required(), folder);
                    continue;
                }
                // As in a Compose file, such a key holds anchors for the others.
                _ if key.starts_with("x-") => continue,
                "ingress" => {
                    let listeners = field.clone().required().only("listeners").get("listeners");
                    listeners.items().into_iter().for_each(|listener| self.listener(listener, folder));
                }
                _ => field.unknown(key, ["apps", "ingress"].into_iter()),
            }
            strays.push(stray_guards::of_entry(key, &field));
        }
        // Guards outside the apps may be meant for any of them.
        for (name, _) in document.get("apps").entries() {
            strays.iter().for_each(|strays| self.heed(name, strays));
        }
    }

    fn apps(&mut self, apps: &Field<'_>, folder: &Path) {
        let errors = self.errors;
        let mut previous = "";
        for (name, app) in apps.entries() {
            let has_command = app.is_mapping() && app.get("command").exists();
            if !has_command && stray_guards::is_check(name, &app) {
                // The guards of the previous app have lost their indentation.
                let search = || stray_guards::of_entry(name, &app);
                let strays = if previous.is_empty() { search() } else { errors.about(previous, search) };
                self.heed(previous, &strays);
                continue;
            }
            errors.about(name, || {
                let service = apps::read(name, &app, folder, &mut self.context);
                self.add(service);
            });
            previous = name;
        }
    }

    fn heed(&mut self, name: &str, strays: &Strays) {
        if let Some(service) = self.manifest.services.get_mut(name) {
            service.heed(strays);
        }
    }

    /// Looks for access checks on a document of another kind, such as an Ingress, that names a service.
    fn heed_metadata(&mut self, document: &Field<'_>) {
        let mut names = BTreeSet::from_iter(stray_guards::values(document));
        names.retain(|name| self.manifest.services.contains_key(*name));
        if !names.is_empty() {
            let strays = stray_guards::of_entry("metadata", &document.get("metadata"));
            names.into_iter().for_each(|name| self.heed(name, &strays));
        }
    }

    fn add(&mut self, read: Option<(String, Service)>) {
        let Some((name, mut service)) = read else { return };
        if let Some(earlier) = self.manifest.services.remove(&name) {
            if !service.may_follow(&earlier) {
                self.errors.add(format_args!("{}: {name} is already defined at {}", service.place, earlier.place));
            }
            service.templates.splice(..0, earlier.templates);
            service.guards = guards::of_documents(service.guards.take(), earlier.guards, &service.place, self.errors);
            service.foreign_checks.extend(earlier.foreign_checks);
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
        let source = self.context.source.clone();
        let listener = Listener { place: field.place(), source, public_port, certificates };
        if self.manifest.listeners.insert(port, listener).is_some() {
            field.error("another listener has this port");
        }
    }

    fn certificate(&mut self, entry: Field<'_>, folder: &Path) -> Option<Vec<(Host, Arc<Certificate>)>> {
        let entry = entry.only("certificate key hosts");
        let [chain, key] = ["certificate", "key"].map(|name| {
            let field = entry.get(name).required();
            let path = folder.join(field.text()?);
            self.tls_files.push(path.clone());
            let bytes = yaml::bytes(&path).map_err(|error| field.error(format_args!("{}: {error}", path.display())));
            Some((path, bytes.ok()?))
        });
        let ((path, chain), (_, key)) = chain.zip(key)?;
        let names = pem::dns_names(&*pem::certified_key(&chain, &key).map_err(|error| entry.error(error)).ok()?);
        let pair = Arc::new(Certificate { name: path.to_string_lossy().into(), chain, key });
        let hosts = Some(hosts(&entry.get("hosts"))).filter(|hosts| !hosts.is_empty()).unwrap_or(vec![Host::Any]);
        for name in names.iter().filter_map(|name| name.parse::<Host>().ok()) {
            self.manifest.certified.extend(hosts.iter().map(|host| (host.clone(), name.clone())));
        }
        Some(hosts.into_iter().map(|host| (host, pair.clone())).collect())
    }
}

impl Manifest {
    /// Whether a listener serves `host` with a certificate that names it.
    pub(super) fn has_certificate(&self, host: &Host) -> bool {
        // A certificate's wildcard stands for one label.
        let names = |named: &Host| match named {
            Host::Subdomains(parent) => named == host || covers_host(&Host::OneLabel(parent.clone()), host),
            _ => named == host,
        };
        self.certified.iter().any(|(listed, named)| covers_host(listed, host) && names(named))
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
    fn doubted(&self, blame: Option<&Blame>) -> BTreeSet<String> {
        let Some(blame) = blame else { return BTreeSet::new() };
        let is_confined = !blame.is_general && blame.by_subject.keys().all(|name| self.services.contains_key(name));
        self.services.keys().filter(|name| !is_confined || blame.by_subject.contains_key(*name)).cloned().collect()
    }

    /// A service that is not published is closed to other machines, which is what any such check is for.
    fn check_foreign_guards(&mut self, errors: &Errors) {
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

    fn check_needs(&mut self, defaults: &Defaults, errors: &Errors) {
        let names = BTreeSet::from_iter(self.services.keys().cloned());
        for service in self.services.values_mut() {
            let is_left_alone = |name: &String| self.left_alone.contains_key(name) && !names.contains(name);
            for entry in service.needs.extract_if(.., |entry| is_left_alone(&entry.service)) {
                self.notes.push(format!("{}: {} is left alone, so no request wakes it", entry.place, entry.service));
            }
        }
        let all = self.services.iter().map(|(name, service)| (name.as_str(), &service.needs[..]));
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

    fn check_conflicts(&self, errors: &Errors) {
        let mut ports = BTreeMap::from_iter(self.listeners.keys().map(|port| (*port, None)));
        let mut owners = BTreeMap::new();
        let mut url_bytes = 0;
        for (count, (name, service)) in self.servers().enumerate() {
            // Either service may be the wrong one, and would get the other's requests.
            let conflict = |other: Option<&String>, problem: String| {
                [name].into_iter().chain(other).for_each(|name| errors.add_about(name, &problem));
            };
            if let Some((port, place)) = &service.port
                && let Some(other) = ports.insert(*port, Some(name))
            {
                conflict(other, format!("{place}: another service or listener has port {port}"));
            }
            let tags = service.traffic.iter().filter_map(|target| target.tag.as_deref());
            let local = tags.map(Some).chain([None]).map(|tag| local_host(name, tag));
            for host in local.chain(service.hosts.iter().cloned()) {
                if let Some(other) = owners.insert(host.clone(), name).filter(|other| *other != name) {
                    let text = match &host {
                        Host::Exact(text) | Host::Subdomains(text) | Host::OneLabel(text) => text,
                        _ => "*",
                    };
                    conflict(Some(other), format!("{}: {other} has the host {text} too", service.place));
                }
            }
            url_bytes += name.len() + URL_BYTES;
            if url_bytes > URL_BYTES_MAX {
                let problem =
                    format!("too many services; the URLs of more than {count} with such names exceed 120 KiB");
                return errors.add(format_args!("{}: {problem}", service.place));
            }
        }
    }
}

/// `NAME.localhost`, or with Knative's pattern `TAG-NAME.localhost`.
pub(super) fn local_host(service: &str, tag: Option<&str>) -> Host {
    Host::Exact(tag.map_or_else(|| format!("{service}.localhost"), |tag| format!("{tag}-{service}.localhost")).into())
}
