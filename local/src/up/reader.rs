//! Reads all files and containers into one [`Manifest`]. A file has Knative Services, lists of them, and
//! documents with `apps` or `ingress`.

use super::access::Reading;
use super::annotations::{NEEDS, Own};
use super::containers::Containers;
use super::defaults::Defaults;
use super::disk::{Disk, Input, Part};
use super::manifest::{Edit, Listener, Manifest, subject_of};
use super::named_files::NamedFiles;
use super::service::{Context, Service, Source, hosts, port};
use super::stray_guards::{self, Strays};
use super::triggers::{self, Sources};
use super::yaml::{self, Errors, Field};
use super::{apps, guards, knative_service, needs, urls};
use crate::compose::Described;
use input::yaml::Node;
use routes::{Certificate, Host};
use runtime::tls::pem;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// A file with its documents.
struct Parsed<'a> {
    path: &'a Path,
    text: Arc<str>,
    trees: Vec<Node>,
    part: Option<&'a Part>,
}

struct Reader<'a> {
    manifest: Manifest,
    context: Context<'a>,
    errors: &'a Errors,
    /// The file that is being read.
    file: Option<&'a Parsed<'a>>,
    /// The names of each file's services, also of those that cannot be read.
    declared: BTreeMap<Source, Vec<String>>,
}

/// A file that cannot be read is replaced by its last good text, of which only the documents count that other files
/// may rely on, such as a Secret.
fn parse<'a>(input: &'a Input, earlier: &Manifest, errors: &Errors) -> Parsed<'a> {
    static NOTHING: Part = Part { services: Vec::new(), has_listeners: false };
    let path = &input.path;
    if let Some(trees) = errors.about(&subject_of(path), || yaml::documents(path, &input.text, errors)) {
        return Parsed { path, text: input.text.clone().unwrap_or_default(), trees, part: input.part.as_ref() };
    }
    let text = earlier.files.get(path).cloned().unwrap_or_default();
    let trees = yaml::documents(path, &Ok(text.clone()), &Errors::default()).unwrap_or_default();
    Parsed { path, text, trees, part: Some(&NOTHING) }
}

/// `earlier` is the manifest in force.
pub(super) fn read(
    inputs: &[Input],
    described: &Described,
    defaults: &Defaults,
    earlier: &Manifest,
    disk: &mut Disk,
) -> Edit {
    let errors = Errors::default();
    let files = Vec::from_iter(inputs.iter().map(|input| parse(input, earlier, &errors)));
    let mut documents = Vec::new();
    for file in &files {
        let roots = file.trees.iter().map(|tree| Field::root(tree, file.path, &errors));
        errors.about(&subject_of(file.path), || documents.extend(roots.flat_map(unlisted).map(|found| (found, file))));
    }
    let mut dependencies = dependencies(&files);
    for (_, unreadable) in earlier.services.iter().filter(|(name, _)| errors.blames(name)) {
        dependencies.extend(unreadable.needs.iter().map(|entry| entry.service.clone()));
    }
    let containers = Containers::new(&described.containers, dependencies.clone(), defaults);
    dependencies.extend(containers.dependencies());
    let in_use = earlier.services.values().flat_map(|service| &service.files);
    let filled = in_use.filter(|path| earlier.filled_files.contains(*path)).cloned().collect();
    let context = Context {
        defaults,
        sources: Sources::new(documents.iter().map(|(document, _)| document)),
        dependencies,
        notes: Vec::new(),
        mistakes: Vec::new(),
        files: NamedFiles::new(disk, filled),
        source: Source::Containers,
    };
    let mut reader =
        Reader { manifest: Manifest::default(), context, errors: &errors, file: None, declared: BTreeMap::new() };
    let mut others = Vec::new();
    for (document, file) in &documents {
        if !errors.about(&subject_of(file.path), || reader.document(document, file)) {
            others.push((document, file));
        }
    }
    reader.file = None;
    reader.context.source = Source::Containers;
    for (container, labels) in containers.each(&errors) {
        let name = containers.name_of(container);
        reader.service(&name, |context| containers.read(container, &labels, context));
        reader.manifest.containers.insert(name);
    }
    reader.manifest.left_alone = containers.left_alone(&mut reader.context.notes);
    for (document, file) in others {
        errors.about(&subject_of(file.path), || {
            reader.note_if_unused(document);
            reader.heed_metadata(document);
        });
    }
    let Reader { manifest, context: Context { notes, mistakes, files: named, .. }, declared, .. } = reader;
    let mut manifest = Manifest {
        notes,
        mistakes,
        files: files.iter().map(|file| (file.path.to_owned(), file.text.clone())).collect(),
        password_files: named.password_paths().cloned().collect(),
        filled_files: named.filled,
        ..manifest
    };
    let hidden = manifest.find_hidden(earlier, &declared, &errors);
    manifest.check_foreign_guards(&errors);
    manifest.check_needs(&hidden, defaults, &errors);
    manifest.mistakes.extend(urls::without_prefix(&manifest));
    let blame = errors.blame();
    let texts = inputs.iter().filter_map(|input| Some((Source::File(input.path.clone()), input.text.clone().ok()?)));
    let of_containers = [(Source::Containers, containers.text().into())];
    let reading = Reading {
        access: manifest.access(),
        texts: texts.filter(|(_, text)| !text.trim().is_empty()).chain(of_containers).collect(),
        doubted: manifest.doubted(blame.as_ref()),
    };
    Edit { manifest, blame, reading, outages: described.outages.clone() }
}

/// The names that the files' services need. A worker is read differently if it is among them, so they are found first.
fn dependencies(files: &[Parsed<'_>]) -> BTreeSet<String> {
    // Reading the services reports these errors again.
    let errors = Errors::default();
    let roots = files.iter().flat_map(|file| file.trees.iter().map(|tree| Field::root(tree, file.path, &errors)));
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

impl<'a> Reader<'a> {
    /// Returns false for a document of another kind.
    fn document(&mut self, document: &Field<'_>, file: &'a Parsed<'a>) -> bool {
        self.file = Some(file);
        self.context.source = Source::File(file.path.to_owned());
        let absolute = std::path::absolute(file.path).unwrap_or_default();
        let folder = absolute.parent().unwrap_or(Path::new(""));
        let kind = document.get("kind");
        let version = document.get("apiVersion");
        let is_ours = document.entries().any(|(key, _)| ["apps", "ingress"].contains(&key));
        match (kind.text(), version.text()) {
            (None, None) if let Some(advice) = meant_for_other(document) => document.error(advice),
            (None, None) if is_ours => self.apps_and_ingress(document, folder),
            (Some("Service"), Some(knative_service::API_VERSION)) => {
                let name = document.get("metadata").get("name").text();
                let subject = name.map_or_else(|| subject_of(file.path), str::to_owned);
                self.service(&subject, |context| knative_service::read(document, folder, context));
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
                "ingress" if self.part().is_some_and(|part| !part.has_listeners) => {}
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
            self.service(name, |context| apps::read(name, &app, folder, context));
            previous = name;
        }
    }

    fn part(&self) -> Option<&'a Part> {
        self.file?.part
    }

    fn is_left_out(&self, name: &str) -> bool {
        self.part().is_some_and(|part| !part.services.iter().any(|taken| taken == name))
    }

    /// Reads one service, which is blamed for the errors.
    fn service(&mut self, name: &str, read: impl FnOnce(&mut Context<'a>) -> Option<(String, Service)>) {
        if self.is_left_out(name) {
            return;
        }
        self.declared.entry(self.context.source.clone()).or_default().push(name.to_owned());
        self.errors.about(name, || {
            let service = read(&mut self.context);
            self.add(service);
        });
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
        let named = std::mem::take(&mut self.context.files.named);
        let Some((name, mut service)) = read else { return };
        service.files = named;
        if let Some(file) = self.file {
            service.files.push(file.path.to_owned());
            service.text = file.text.clone();
        }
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
        let mut certified = Vec::new();
        let read = |entry| self.certificate(entry, folder, &mut certified);
        let certificates = list.items().into_iter().filter_map(read).flatten();
        let certificates = list.exists().then(|| certificates.collect());
        let field = listener.get("port").required();
        let public_port = port(&listener.get("publicPort"));
        let Some(port) = port(&field) else { return };
        let source = self.context.source.clone();
        let listener = Listener { place: field.place(), source, public_port, certificates, certified };
        if self.manifest.listeners.insert(port, listener).is_some() {
            field.error("another listener has this port");
        }
    }

    fn certificate(
        &mut self,
        entry: Field<'_>,
        folder: &Path,
        certified: &mut Vec<(Host, Host)>,
    ) -> Option<Vec<(Host, Arc<Certificate>)>> {
        let entry = entry.only("certificate key hosts");
        let [chain, key] = ["certificate", "key"].map(|name| {
            let field = entry.get(name).required();
            let path = folder.join(field.text()?);
            let bytes = self.context.files.disk.bytes(&path);
            let bytes = bytes.map_err(|error| field.error(format_args!("{}: {error}", path.display()))).ok()?;
            Some((path, bytes.to_vec()))
        });
        let ((path, chain), (_, key)) = chain.zip(key)?;
        let names = pem::dns_names(&*pem::certified_key(&chain, &key).map_err(|error| entry.error(error)).ok()?);
        let pair = Arc::new(Certificate { name: path.to_string_lossy().into(), chain, key });
        let hosts = Some(hosts(&entry.get("hosts"))).filter(|hosts| !hosts.is_empty()).unwrap_or(vec![Host::Any]);
        for name in names.iter().filter_map(|name| name.parse::<Host>().ok()) {
            certified.extend(hosts.iter().map(|host| (host.clone(), name.clone())));
        }
        Some(hosts.into_iter().map(|host| (host, pair.clone())).collect())
    }
}
