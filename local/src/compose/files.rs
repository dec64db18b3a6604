//! Reads from a project's Compose files what its containers' labels lack: profiles, orphans, `required: false`,
//! Compose's own steps, and a `depends_on` that is newer than the container or was left out by `--no-deps`.
//!
//! The files may be out of reach, so nothing depends on them, and their errors are Compose's to report.

use super::container::{Condition, Container, Declared, Steps};
use super::inspect;
use input::dialect::Dialect;
use input::error::Errors;
use input::field::Field;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

const LABEL: &str = "com.docker.compose.project.config_files";
const HOOKS: [&str; 3] = ["pre_start", "post_start", "pre_stop"];
/// The keys of the files that a service gets. Those that have no file on the host are copied, not mounted.
const FILES: [&str; 2] = ["configs", "secrets"];
const MIB_MAX: u64 = 4;

/// When each file of a list was modified, and what the files said then.
type Reading = (Vec<Option<SystemTime>>, Arc<Declarations>);

/// The last reading of each list of files.
#[derive(Default)]
pub(super) struct Files(Mutex<BTreeMap<String, Reading>>);

/// What a list of files says. It is empty if one cannot be read.
#[derive(Debug, Default)]
pub(super) struct Declarations {
    services: BTreeMap<String, Declaration>,
    /// Further services come from files that these include.
    is_partial: bool,
    /// The configs and secrets that are copied, each as its key in [`FILES`] and its name.
    copied: BTreeSet<(&'static str, String)>,
}

#[derive(Debug, Default)]
struct Declaration {
    has_profile: bool,
    /// It may inherit a profile.
    extends: bool,
    /// With whether each is required.
    depends_on: BTreeMap<String, (Condition, bool)>,
    /// Its configs and secrets.
    files: BTreeSet<(&'static str, String)>,
    steps: Steps,
}

impl Files {
    /// The files that each of these containers was created from.
    pub(super) async fn of(&self, containers: Vec<&Container>) -> Vec<Arc<Declarations>> {
        let mut fresh = BTreeMap::new();
        let mut all = Vec::new();
        for container in containers {
            let list = container.labels.get(LABEL).map_or("", String::as_str);
            if !fresh.contains_key(list) {
                fresh.insert(list, self.read(list).await);
            }
            all.extend(fresh.get(list).cloned());
        }
        all
    }

    async fn read(&self, list: &str) -> Arc<Declarations> {
        let known = self.0.lock().get(list).cloned();
        let paths = list.to_owned();
        let read = tokio::task::spawn_blocking(move || {
            let paths = Vec::from_iter(paths.split(',').map(Path::new));
            let times = Vec::from_iter(paths.iter().map(|path| modified(path)));
            let unchanged = known.filter(|(known, _)| *known == times);
            unchanged.unwrap_or_else(|| (times, Arc::new(read_all(&paths).unwrap_or_default())))
        });
        let read = read.await.unwrap_or_default();
        self.0.lock().insert(list.to_owned(), read.clone());
        read.1
    }
}

/// `None` for anything but a regular file, as opening a FIFO would block.
fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok().filter(|metadata| metadata.is_file() && path.is_absolute())?.modified().ok()
}

fn read_all(paths: &[&Path]) -> Option<Declarations> {
    let mut all = Declarations::default();
    for path in paths {
        modified(path)?;
        all.add(&input::read_text(path, MIB_MAX).ok()?)?;
    }
    Some(all)
}

impl Declarations {
    /// Merges a further file in. `None` if it cannot be understood.
    fn add(&mut self, text: &str) -> Option<()> {
        // These tags take back what an earlier file has said.
        if text.contains("!reset") || text.contains("!override") {
            return None;
        }
        let errors = Errors::default();
        for tree in &Dialect::Bounded.trees(text).ok()? {
            let document = Field::root(tree, Path::new(""), &errors);
            self.is_partial |= document.get("include").exists();
            for key in FILES {
                let is_copied = |entry: &Field<'_>| entry.get("content").exists() || entry.get("environment").exists();
                let copied = document.get(key).entries().filter(|(_, entry)| is_copied(entry)).collect::<Vec<_>>();
                self.copied.extend(copied.into_iter().map(|(name, _)| (key, name.to_owned())));
            }
            for (name, service) in document.get("services").entries() {
                self.services.entry(name.to_owned()).or_default().add(&service);
            }
        }
        errors.or(()).ok()
    }

    /// Adds to a container what its service's declaration says.
    pub(super) fn complete(&self, container: &mut Container) {
        let Some(declaration) = self.services.get(&container.service) else { return };
        container.steps = declaration.steps.clone();
        container.steps.copies.extend(declaration.files.intersection(&self.copied).map(|(key, _)| *key));
        for (service, (condition, is_required)) in &declaration.depends_on {
            // Compose leaves an optional dependency out if its profile is off.
            if !container.depends_on.contains_key(service) && *is_required {
                container.depends_on.insert(service.clone(), *condition);
                container.restored.insert(service.clone());
            }
            if !is_required {
                container.optional.insert(service.clone());
            }
        }
    }

    pub(super) fn has(&self, service: &str) -> bool {
        self.services.contains_key(service)
    }

    pub(super) fn declared(&self, service: &str) -> Declared {
        match self.services.get(service) {
            Some(declaration) if declaration.has_profile => Declared::InProfile,
            Some(declaration) if !declaration.extends => Declared::Always,
            None if !self.is_partial && !self.services.is_empty() => Declared::Orphan,
            _ => Declared::Unknown,
        }
    }
}

impl Declaration {
    fn add(&mut self, service: &Field<'_>) {
        self.has_profile |= !service.get("profiles").items().is_empty();
        self.extends |= service.get("extends").exists();
        self.steps.hooks.extend(HOOKS.into_iter().filter(|hook| !service.get(hook).items().is_empty()));
        // It copies the client's credentials.
        if service.get("use_api_socket").text().is_some_and(|text| text.eq_ignore_ascii_case("true")) {
            self.steps.copies.insert("use_api_socket");
        }
        for key in FILES {
            let name = |entry: Field<'_>| {
                if entry.is_mapping() { entry.get("source") } else { entry }.text().map(str::to_owned)
            };
            self.files.extend(service.get(key).items().into_iter().filter_map(name).map(|name| (key, name)));
        }
        let depends_on = service.get("depends_on");
        if depends_on.is_list() {
            for name in depends_on.words() {
                self.depends_on.insert(name.to_owned(), (Condition::Started, true));
            }
            return;
        }
        for (name, entry) in depends_on.entries() {
            let is_optional = entry.get("required").text().is_some_and(|text| text.eq_ignore_ascii_case("false"));
            self.depends_on.insert(name.to_owned(), (inspect::condition(entry.get("condition").text()), !is_optional));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "
x-tool: &tool {profiles: [tools]}
services:
  web:
    depends_on:
      db: {condition: service_healthy}
      side: {condition: service_started, required: false}
  restore: {<<: *tool, image: a}
  other: {extends: {service: restore}}
";

    fn read(texts: &[&str]) -> Declarations {
        let mut all = Declarations::default();
        texts.iter().try_for_each(|text| all.add(text)).map(|()| all).unwrap_or_default()
    }

    #[test]
    fn profiles_and_orphans_are_known_only_where_the_files_leave_no_doubt() {
        use Declared::{Always, InProfile, Orphan, Unknown};
        for (more, expected) in [
            ("", [Always, InProfile, Unknown, Orphan]),
            ("services: {web: {profiles: [a]}, old: {}}", [InProfile, InProfile, Unknown, Always]),
            ("include: [more.yaml]", [Always, InProfile, Unknown, Unknown]),
            ("services: {restore: {profiles: !reset []}}", [Unknown; 4]),
            ("services: [", [Unknown; 4]),
        ] {
            let all = read(&[FILE, more]);
            assert_eq!(["web", "restore", "other", "old"].map(|service| all.declared(service)), expected, "{more}");
        }
    }

    #[test]
    fn the_files_add_the_dependencies_that_the_label_lacks() {
        let mut web = Container { service: "web".into(), ..Container::default() };
        web.depends_on.insert("side".into(), Condition::Started);
        read(&[FILE, "services: {web: {depends_on: [cache]}}"]).complete(&mut web);
        assert_eq!(web.depends_on["db"], Condition::Healthy);
        assert_eq!(Vec::from_iter(&web.restored), ["cache", "db"]);
        assert_eq!(Vec::from_iter(&web.optional), ["side"]);
    }
}
