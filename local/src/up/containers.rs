//! Turns the containers of Compose projects into services. Their settings are labels.

mod ports;
mod scope;

use super::annotations::{HOSTS, NEEDS, Own, PORT, PREFIX, TRIGGERS};
use super::defaults::Defaults;
use super::service::{Context, Draft, Service};
use super::template::{self, Start, Template};
use super::yaml::{self, Errors, Field};
use super::{flat, name, needs};
use crate::compose::container::{Bystander, Condition, Container, Phase};
use crate::settings::NAME_MAX;
use input::yaml::{Node, Value};
use model::settings::{self, MIN_SCALE};
use ports::CONTAINER_PORT;
use scope::{Reason, Wishes};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

const ENABLE: &str = "enable";

/// The containers, with their labels as documents.
pub(super) struct Containers<'a> {
    all: &'a [Arc<Container>],
    /// For each container, its place in errors and its labels.
    documents: Vec<(PathBuf, Node)>,
    defaults: &'a Defaults,
    /// The services that get no pod, by name.
    left_alone: BTreeMap<String, Reason>,
    /// The names that are needed by a file's service, or by a container that may get a pod.
    needed: BTreeSet<String>,
}

/// A container's service that gets no pod.
pub(super) struct LeftAlone {
    pub(super) bystander: Bystander,
    /// What `check` and the log say of it.
    pub(super) summary: String,
}

impl<'a> Containers<'a> {
    /// `needed` are the names that the files' services need.
    pub(super) fn new(all: &'a [Arc<Container>], needed: BTreeSet<String>, defaults: &'a Defaults) -> Containers<'a> {
        let node = |value| Node { line: 0, value };
        let document = |container: &Arc<Container>| {
            let labels = container.labels.iter().map(|(key, value)| (key.clone(), node(Value::Text(value.clone()))));
            let place = format!("{}/{}", container.project, container.service);
            (place.into(), node(Value::Map(vec![("labels".to_owned(), node(Value::Map(labels.collect())))])))
        };
        let documents = all.iter().map(document).collect();
        let mut containers = Containers { all, documents, defaults, left_alone: BTreeMap::new(), needed };
        let roots = containers.needed.clone();
        containers.left_alone = containers.excluded(&roots);
        containers.needed.extend(containers.dependencies());
        containers.left_alone.extend(containers.unneeded(roots));
        containers
    }

    /// The containers that are left alone whatever they serve. Those that `roots` or a labelled one need count as
    /// labelled, unless others reach them without us.
    fn excluded(&self, roots: &BTreeSet<String>) -> BTreeMap<String, Reason> {
        // Reading the services reports these errors again, as it does those of the next two functions.
        let errors = Errors::default();
        let all =
            Vec::from_iter(self.each(&errors).map(|(container, labels)| (self.name_of(container), container, labels)));
        let mut needed = roots.clone();
        loop {
            let before = needed.len();
            let mut excluded = BTreeMap::new();
            for (name, container, labels) in &all {
                let wishes = Wishes {
                    is_enabled: yaml::boolean(&Own::Labels(labels.clone()).get(ENABLE)),
                    is_labelled: is_labelled(container),
                    is_needed: needed.contains(name),
                };
                match scope::exclusion(container, wishes, self.replicas(container)) {
                    Some(reason) => _ = excluded.insert(name.clone(), reason),
                    None => needed.extend(self.needs(container, labels).into_iter().map(|entry| entry.service)),
                }
            }
            if needed.len() == before {
                return excluded;
            }
        }
    }

    /// The names that the containers with a pod need.
    pub(super) fn dependencies(&self) -> BTreeSet<String> {
        let errors = Errors::default();
        let managed = self.each(&errors).filter(|(container, _)| !self.is_left_alone(&self.name_of(container)));
        managed.flat_map(|(container, labels)| self.needs(container, &labels)).map(|entry| entry.service).collect()
    }

    /// The services that neither a request nor a trigger would wake, also not through another or through `roots`.
    fn unneeded(&self, roots: BTreeSet<String>) -> BTreeMap<String, Reason> {
        let errors = Errors::default();
        let mut pending = Vec::from_iter(roots);
        let mut unneeded = BTreeMap::new();
        for (container, labels) in self.each(&errors) {
            let name = self.name_of(container);
            if self.is_left_alone(&name) {
                continue;
            }
            let own = Own::Labels(labels.clone());
            let port = errors.about(&name, || self.port(container, &own));
            // With an error, the container is meant to get requests.
            if port.is_some() || errors.blames(&name) || own.get(TRIGGERS).exists() || own.get(MIN_SCALE.name).exists()
            {
                pending.push(name.clone());
            }
            unneeded.insert(name, self.needs(container, &labels));
        }
        while let Some(name) = pending.pop() {
            pending.extend(unneeded.remove(&name).into_iter().flatten().map(|entry| entry.service));
        }
        unneeded.into_keys().map(|name| (name, Reason::Unneeded)).collect()
    }

    /// Each container with its labels, whose errors go to `errors`.
    pub(super) fn each<'b>(&'b self, errors: &'b Errors) -> impl Iterator<Item = (&'b Container, Field<'b>)> {
        let labels = self.documents.iter().map(|(place, node)| Field::root(node, place, errors).get("labels"));
        self.all.iter().map(|container| &**container).zip(labels)
    }

    /// The names of their services, and the values of their labels.
    pub(super) fn text(&self) -> String {
        let mut lines = Vec::new();
        for container in self.all {
            lines.push(self.name_of(container));
            lines.extend(container.labels.values().cloned());
        }
        lines.join("\n")
    }

    pub(super) fn name_of(&self, container: &Container) -> String {
        self.name(&container.project, &container.service)
    }

    /// Compose allows capitals, `_` and `.`, which a host name does not.
    fn name(&self, project: &str, service: &str) -> String {
        let mut name =
            if self.defaults.has_several_projects { format!("{project}-{service}") } else { service.to_owned() };
        if !name.starts_with(|first: char| first.is_ascii_alphabetic()) {
            name.insert_str(0, "app-");
        }
        name.to_ascii_lowercase().replace(['_', '.'], "-").trim_end_matches('-').to_owned()
    }

    pub(super) fn is_left_alone(&self, name: &str) -> bool {
        self.left_alone.contains_key(name)
    }

    fn find(&self, project: &str, service: &str) -> Option<&Container> {
        self.all.iter().map(|container| &**container).find(|container| container.is_of(project, service))
    }

    fn replicas(&self, container: &Container) -> usize {
        self.all.iter().filter(|other| other.is_of(&container.project, &container.service)).count()
    }

    fn is_job(&self, container: &Container) -> bool {
        self.all.iter().any(|other| other.condition_on(container) == Some(Condition::Completed))
    }

    /// The port that gets requests.
    fn port(&self, container: &Container, own: &Own<'_>) -> Option<u16> {
        if self.is_job(container) {
            return None;
        }
        ports::http_port(container, own, self.needed.contains(&self.name_of(container)), self.defaults)
    }

    /// Those of `depends_on`, which start first unless they are optional, and those of the label.
    fn needs(&self, container: &Container, labels: &Field<'_>) -> Vec<needs::Entry> {
        let project = &container.project;
        let place = format!("{project}/{}: depends_on", container.service);
        let present = container.depends_on.keys().filter(|service| self.find(project, service).is_some());
        let entry = |service: &String| needs::Entry {
            service: self.name(project, service),
            is_awaited: !container.optional.contains(service),
            place: place.clone(),
        };
        let mut entries = Vec::from_iter(present.map(entry));
        for mut entry in needs::read(&Own::Labels(labels.clone()).get(NEEDS)) {
            if self.find(project, &entry.service).is_some() {
                entry.service = self.name(project, &entry.service);
            }
            if !entries.iter().any(|earlier| earlier.service == entry.service) {
                entries.push(entry);
            }
        }
        entries
    }

    /// `None` if it is invalid or left alone.
    pub(super) fn read(
        &self,
        container: &Container,
        labels: &Field<'_>,
        context: &mut Context<'_>,
    ) -> Option<(String, Service)> {
        let Container { project, service, .. } = container;
        let name = self.name_of(container);
        let reason = self.left_alone.get(&name);
        // The labels of an unneeded worker have no effect, but one of them may be a mistake for a label that has.
        if reason.is_some_and(|reason| *reason != Reason::Unneeded || !is_labelled(container)) {
            return None;
        }
        if reason.is_none() && self.replicas(container) > 1 {
            return labels.invalid("the service has several containers, and can have only one; set its replicas to 1");
        }
        check_keys(labels);
        let own = Own::Labels(labels.clone());
        yaml::boolean(&own.get(ENABLE));
        let port = self.port(container, &own);
        let is_job = self.is_job(container);
        let mut template = Template {
            container: Some(template::Container { project: project.clone(), service: service.clone(), port, is_job }),
            worker: port.is_none(),
            stop_timeout: container.stop_timeout,
            ..flat::template(&own, context.defaults, Some("a service has one container"))
        };
        if let Some(check) = &container.health {
            // The app's port has time to open after a check that was given up.
            let budget = check.budget().saturating_add(check.interval).as_secs().try_into().unwrap_or(u32::MAX);
            template.start = Some(Start { budget, ..Start::default() });
        }
        if template.worker {
            let fields = [CONTAINER_PORT, "readiness-path", "app-protocol"].map(|key| own.get(key));
            fields.iter().filter(|field| field.exists()).for_each(|field| field.error("a worker serves no requests"));
        }
        let draft = Draft {
            name: name::checked(&name, labels, NAME_MAX),
            needs: self.needs(container, labels),
            memory_request: own.get(flat::MEMORY_REQUEST),
            written: labels.clone(),
            own,
            template,
        };
        let (name, read) = draft.finish(&container.directory, context)?;
        if reason.is_some() {
            return None;
        }
        ports::check(container, labels, &read, port, context.defaults);
        context.notes.extend(self.notes(container).into_iter().map(|note| format!("{project}/{service}: {note}")));
        Some((name, read))
    }

    fn notes(&self, container: &Container) -> Vec<String> {
        let missing = container.depends_on.keys().filter(|other| self.find(&container.project, other).is_none());
        let mut notes = Vec::from_iter(missing.map(|other| format!("it depends on {other}, which has no container")));
        if !container.restored.is_empty() {
            let names = Vec::from_iter(container.restored.iter().map(String::as_str)).join(", ");
            let command = format!("docker compose up -d --force-recreate {}", container.service);
            notes.push(format!(
                "its depends_on label lacks {names}, which zeroscale wakes all the same; `{command}` mends it"
            ));
        }
        for hook in &container.steps.hooks {
            notes.push(format!("only Compose runs its `{hook}`, so its container is left running, and never sleeps"));
        }
        for key in container.steps.copies.iter().filter(|_| container.found == Phase::Created) {
            notes
                .push(format!("only Compose copies its `{key}` into it, so start it once with `docker compose up -d`"));
        }
        let effect = "a connection there neither wakes the container nor keeps it awake";
        notes.extend(ports::bypasses(container).iter().map(|way| format!("{way}, which bypasses zeroscale: {effect}")));
        notes
    }

    /// The services that get no pod, by name. `notes` gets what their owner may not expect.
    pub(super) fn left_alone(&self, notes: &mut Vec<String>) -> BTreeMap<String, LeftAlone> {
        let mut all = BTreeMap::new();
        for container in self.all {
            let Container { project, service, .. } = &**container;
            let name = self.name_of(container);
            let Some(&reason) = self.left_alone.get(&name) else { continue };
            if all.contains_key(&name) {
                continue;
            }
            let may_start = reason.may_start(container, is_labelled(container));
            let keeps = self.kept_by(container, reason);
            let names = keeps.iter().map(|other| self.name(project, other));
            let kept = Vec::from_iter(names.filter(|name| !self.is_left_alone(name))).join(", ");
            if !kept.is_empty() && (may_start || container.found.is_up()) {
                let advice = match reason {
                    Reason::Unneeded => format!("; to let it sleep with an app, name it in the app's label {NEEDS}"),
                    _ => String::new(),
                };
                notes.push(format!(
                    "{project}/{service}: it is left alone, and keeps {kept} awake while it runs{advice}"
                ));
            }
            let outlook = match container.found {
                Phase::Created if may_start => "; it has never run, so zeroscale starts it once",
                Phase::Created if container.steps.before_start(Phase::Created).is_some() => {
                    "; its start needs Compose, so run `docker compose up -d`"
                }
                Phase::Created | Phase::Exited => "; zeroscale does not start it",
                _ => "",
            };
            let advice = match reason {
                Reason::Unneeded if container.exposed.iter().any(|port| !ports::NOT_HTTP.contains(port)) => {
                    format!("; if it serves HTTP, give it the label zeroscale.dev/{}", ports::CONTAINER_PORT)
                }
                _ => String::new(),
            };
            let summary = format!("container {project}/{service}, because {reason}{outlook}{advice}");
            let bystander = Bystander { project: project.clone(), service: service.clone(), may_start, keeps };
            all.insert(name, LeftAlone { bystander, summary });
        }
        all
    }

    /// The dependencies that must run beside a container that is left alone. A proxy reaches an app that we publish
    /// through us.
    fn kept_by(&self, container: &Container, reason: Reason) -> BTreeSet<String> {
        let is_reached_through_us = |service: &str| {
            let labels = self.find(&container.project, service).map(|other| &other.labels);
            let is_published = labels.is_some_and(|labels| labels.contains_key(HOSTS) || labels.contains_key(PORT));
            reason == Reason::Zeroscale || scope::is_front_proxy(container) && is_published
        };
        container.depends_on.keys().filter(|service| !is_reached_through_us(service)).cloned().collect()
    }
}

fn is_labelled(container: &Container) -> bool {
    container.labels.keys().any(|key| is_ours(key))
}

fn is_ours(label: &str) -> bool {
    let is_setting = settings::ALL.iter().any(|setting| setting.annotation == label);
    is_setting || label.starts_with("autoscaling.knative.dev/") || label.to_ascii_lowercase().starts_with("zeroscale")
}

fn check_keys(labels: &Field<'_>) {
    let ours = flat::keys().chain([CONTAINER_PORT, ENABLE]).map(|key| format!("{PREFIX}{key}"));
    let known = BTreeSet::from_iter(ours.chain(settings::ALL.iter().map(|setting| setting.annotation.to_owned())));
    for (key, field) in labels.entries().filter(|(key, _)| is_ours(key) && !known.contains(*key)) {
        field.unknown(key, known.iter().map(String::as_str));
    }
}

#[cfg(test)]
mod tests;
