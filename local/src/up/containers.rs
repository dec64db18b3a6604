//! Turns the containers of Compose projects into services. Their settings are labels.

use super::annotations::{NEEDS, OF_REQUESTS, Own, PREFIX, SLEEP_AFTER, WORKER};
use super::service::{self, Context, Draft, Service};
use super::template::{self, Start, Template};
use super::yaml::{self, Errors, Field};
use super::{flat, name, needs};
use crate::compose::container::{Condition, Container};
use crate::settings::NAME_MAX;
use input::yaml::{Node, Value};
use model::settings::{self, DOZE};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

const CONTAINER_PORT: &str = "container-port";
/// The usual ports of SSH, mail, DNS, LDAP, TLS, databases, caches and brokers. They are served only if a label
/// names them.
const NOT_HTTP: [u16; 23] = [
    22, 25, 53, 110, 143, 389, 443, 465, 587, 636, 993, 995, 1433, 1883, 2222, 3306, 4222, 5432, 5672, 6379, 9092,
    11211, 27017,
];

/// The containers, with their labels as documents.
pub(super) struct Containers<'a> {
    all: &'a [Arc<Container>],
    /// For each container, its place in errors and its labels.
    documents: Vec<(PathBuf, Node)>,
    /// Services are then named `PROJECT-SERVICE`.
    has_several_projects: bool,
}

impl<'a> Containers<'a> {
    pub(super) fn new(all: &'a [Arc<Container>], has_several_projects: bool) -> Containers<'a> {
        let node = |value| Node { line: 0, value };
        let document = |container: &Arc<Container>| {
            let labels = container.labels.iter().map(|(key, value)| (key.clone(), node(Value::Text(value.clone()))));
            let place = format!("{}/{}", container.project, container.service);
            (place.into(), node(Value::Map(vec![("labels".to_owned(), node(Value::Map(labels.collect())))])))
        };
        Containers { all, documents: all.iter().map(document).collect(), has_several_projects }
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
            lines.push(self.name(&container.project, &container.service));
            lines.extend(container.labels.values().cloned());
        }
        lines.join("\n")
    }

    /// Compose allows capitals, `_` and `.`, which a host name does not.
    fn name(&self, project: &str, service: &str) -> String {
        let mut name = if self.has_several_projects { format!("{project}-{service}") } else { service.to_owned() };
        if !name.starts_with(|first: char| first.is_ascii_alphabetic()) {
            name.insert_str(0, "app-");
        }
        name.to_ascii_lowercase().replace(['_', '.'], "-").trim_end_matches('-').to_owned()
    }

    fn has(&self, project: &str, service: &str) -> bool {
        self.all.iter().any(|container| container.is_of(project, service))
    }

    /// Those of `depends_on`, which all start first, and those of the label.
    pub(super) fn needs(&self, container: &Container, labels: &Field<'_>) -> Vec<needs::Entry> {
        let project = &container.project;
        let place = format!("{project}/{}: depends_on", container.service);
        let present = container.depends_on.keys().filter(|service| self.has(project, service));
        let entry = |service: &String| needs::Entry {
            service: self.name(project, service),
            is_awaited: true,
            place: place.clone(),
        };
        let mut entries = Vec::from_iter(present.map(entry));
        for mut entry in needs::read(&Own::Labels(labels.clone()).get(NEEDS)) {
            if self.has(project, &entry.service) {
                entry.service = self.name(project, &entry.service);
            }
            if !entries.iter().any(|earlier| earlier.service == entry.service) {
                entries.push(entry);
            }
        }
        entries
    }

    /// `None` if it is invalid, or has nothing left to do.
    pub(super) fn read(
        &self,
        container: &Container,
        labels: &Field<'_>,
        context: &mut Context<'_>,
    ) -> Option<(String, Service)> {
        let Container { project, service, .. } = container;
        let name = self.name(project, service);
        let is_dependency = context.dependencies.contains(&name);
        if self.all.iter().filter(|other| other.is_of(project, service)).count() > 1 {
            return labels.invalid("the service has several containers, and can have only one; set its replicas to 1");
        }
        check_keys(labels);
        let own = Own::Labels(labels.clone());
        let is_job = self.all.iter().any(|other| other.condition_on(container) == Some(Condition::Completed));
        let port = if is_job { None } else { http_port(container, &own, is_dependency, context) };
        if container.has_finished && port.is_none() && !is_dependency {
            return None;
        }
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
            fields.iter().filter(|it| it.exists()).for_each(|field| field.error("a worker serves no requests"));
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
        check_ports(container, labels, &read, context);
        context
            .notes
            .extend(self.notes(container, &read).into_iter().map(|note| format!("{project}/{service}: {note}")));
        Some((name, read))
    }

    fn notes(&self, container: &Container, service: &Service) -> Vec<String> {
        let missing = container.depends_on.keys().filter(|other| !self.has(&container.project, other));
        let mut notes = Vec::from_iter(missing.map(|other| format!("it depends on {other}, which has no container")));
        if service.worker && !service.is_dependency && service.triggers.is_none() {
            notes.push(format!(
                "it gets no requests and nothing needs it, so it and its dependencies keep running; name it in an \
                 app's label {NEEDS}, or set {PREFIX}{CONTAINER_PORT} if it serves HTTP"
            ));
            return notes;
        }
        let effect = "which bypasses zeroscale: a connection there passes no guard, and neither wakes the container \
                      nor keeps it awake";
        // A port on loopback that the engine chooses is there for us.
        for published in container.published.iter().filter(|it| it.host_port.is_some() || !it.is_on_loopback()) {
            let number = published.host_port.map_or_else(|| "a port".to_owned(), |port| format!("port {port}"));
            notes.push(format!("it publishes {number}, {effect}"));
        }
        if container.is_on_host_network {
            notes.push(format!("it is on the host's network, {effect}"));
        }
        notes
    }
}

fn is_ours(label: &str) -> bool {
    let is_setting = settings::ALL.iter().any(|setting| setting.annotation == label);
    is_setting || label.starts_with("autoscaling.knative.dev/") || label.to_ascii_lowercase().starts_with("zeroscale")
}

fn check_keys(labels: &Field<'_>) {
    let ours = flat::keys().chain([CONTAINER_PORT]).map(|key| format!("{PREFIX}{key}"));
    let known = BTreeSet::from_iter(ours.chain(settings::ALL.iter().map(|setting| setting.annotation.to_owned())));
    for (key, field) in labels.entries().filter(|(key, _)| is_ours(key) && !known.contains(*key)) {
        field.unknown(key, known.iter().map(String::as_str));
    }
}

/// The container's port that gets requests; `None` for a worker. Without a label that asks for it, a container is
/// served only if it has been open to the same clients.
fn http_port(container: &Container, own: &Own<'_>, is_dependency: bool, context: &Context<'_>) -> Option<u16> {
    let named = own.get(CONTAINER_PORT);
    let worker = yaml::boolean(&own.get(WORKER));
    if worker == Some(true) {
        return None;
    }
    if named.exists() {
        return service::port(&named);
    }
    let is_set = |key: &str| own.get(key).exists();
    let sleeps_by_itself = !is_dependency && !is_set("triggers") && (is_set(SLEEP_AFTER) || is_set(DOZE.name));
    let is_asked = worker.is_some() || sleeps_by_itself || OF_REQUESTS.into_iter().any(is_set);
    let is_local = context.defaults.listen.ip().is_loopback();
    let open = container.published.iter().filter(|published| is_asked || is_local || !published.is_on_loopback());
    let is_http = |port: &u16| !NOT_HTTP.contains(port);
    let mut ports = BTreeSet::from_iter(open.map(|published| published.port).filter(is_http));
    if ports.is_empty() && is_asked {
        ports.extend(container.exposed.iter().copied().filter(is_http));
    }
    match ports.len() {
        1 => ports.pop_first(),
        0 if is_asked => named.invalid("is missing, and the container exposes no HTTP port"),
        2.. if is_asked || !is_dependency => {
            let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(", ");
            named.invalid(format_args!("is missing; say which of the ports {ports} serves HTTP, or set {WORKER}"))
        }
        _ => None,
    }
}

/// The engine could not start a container that publishes a port of ours.
fn check_ports(container: &Container, labels: &Field<'_>, service: &Service, context: &Context<'_>) {
    let listen = context.defaults.listen;
    let ours = [Some(listen.port()), service.port.as_ref().map(|(port, _)| *port)];
    for published in &container.published {
        let shares_address = listen.ip().is_unspecified() || published.host_ip.is_none_or(|ip| ip == listen.ip());
        if let Some(port) = published.host_port.filter(|port| shares_address && ours.contains(&Some(*port))) {
            let problem = format!("the container publishes port {port}, where zeroscale listens");
            labels.error(format_args!("{problem}; replace its `ports` with `expose`"));
        }
    }
}

#[cfg(test)]
mod tests;
