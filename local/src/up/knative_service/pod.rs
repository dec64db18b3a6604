//! The pod of a Knative Service, as our annotations modify it.

use super::document::{Container, PodSpec, Port};
use super::probes::Probes;
use crate::up::annotations::{LOCAL_COMMAND, Own, WORKER};
use crate::up::template::{self, Start, Template};
use crate::up::yaml::{self, Field};
use knative::annotations::Annotations;
use std::path::Path;

pub(super) struct Pod<'a> {
    pub(super) spec: &'a PodSpec<'a>,
    pub(super) container: &'a Container<'a>,
    pub(super) probes: Probes<'a>,
    pub(super) is_worker: bool,
    command: Command<'a>,
    annotations: Annotations,
    concurrency: Option<u32>,
    /// These four are in seconds.
    timeout: Option<u32>,
    response_start_timeout: Option<u32>,
    idle_timeout: Option<u32>,
    stop_timeout: Option<u32>,
    millicores: Option<i64>,
}

/// The local command, or else the container's. It lacks the `args`.
struct Command<'a> {
    words: Vec<String>,
    is_local: bool,
    field: Field<'a>,
}

impl<'a> Pod<'a> {
    /// Returns `None` without a container. A worker is probed only if it `is_dependency`.
    pub(super) fn read(spec: &'a PodSpec<'a>, own: &Own<'a>, is_dependency: bool) -> Option<Pod<'a>> {
        let container = spec.containers.first.as_ref()?;
        let is_worker = yaml::boolean(&own.get(WORKER)).unwrap_or(false);
        Some(Pod {
            spec,
            container,
            is_worker,
            command: Command::read(own.get(LOCAL_COMMAND), container),
            annotations: own.of_revision(),
            concurrency: spec.concurrency.count(),
            timeout: spec.timeout.count(),
            response_start_timeout: spec.response_start_timeout.count(),
            idle_timeout: spec.idle_timeout.count(),
            stop_timeout: spec.stop_timeout.count(),
            millicores: template::thousandths(&container.resources.requests.cpu),
            probes: Probes::read(container, is_worker, is_dependency),
        })
    }

    pub(super) fn validate(&self) {
        let Pod { spec, container, .. } = self;
        if let Some(second) = &spec.containers.second {
            second.error("only one container can run locally");
        }
        for list in [&spec.init_containers, &spec.volumes, &container.env_from, &container.volume_mounts] {
            if !list.items().is_empty() {
                list.error("needs a cluster");
            }
        }
        if let Some(second) = &container.ports.second {
            second.error("a service has only one port");
        }
        if let Some(port) = &container.ports.first {
            validate_port(port, self.is_worker);
        }
        self.probes.validate();
        self.command.validate();
        if template::is_too_large(&self.command_line(), &container.env.0) {
            container.field.error("its command, args and env are larger than 32 KiB");
        }
    }

    /// `folder` is the file's, and `concurrency` the default limit.
    pub(super) fn template(&self, folder: &Path, concurrency: u32) -> Template {
        let port = self.container.ports.first.as_ref();
        let mut template = Template {
            command: self.command_line(),
            directory: self.directory().map_or_else(|| folder.to_owned(), |directory| folder.join(directory)),
            env: self.container.env.0.clone(),
            image: self.container.image.map(str::to_owned),
            annotations: self.annotations.clone(),
            concurrency: self.concurrency.unwrap_or(concurrency),
            timeout: self.timeout.unwrap_or(0),
            response_start_timeout: self.response_start_timeout.unwrap_or(0),
            idle_timeout: self.idle_timeout.unwrap_or(0),
            stop_timeout: self.stop_timeout,
            h2c: port.and_then(is_h2c),
            millicores: self.millicores,
            probe: self.probes.readiness(),
            worker: self.is_worker,
            start: Some(Start { container_port: port.and_then(|port| port.number.value), ..self.probes.start() }),
            ..Template::default()
        };
        template.respell_texts();
        template
    }

    /// The `workingDir`, if it applies. With a local command, an absolute directory is one inside the image.
    pub(super) fn directory(&self) -> Option<&str> {
        self.container.working_dir.value.filter(|path| !(self.command.is_local && path.starts_with('/')))
    }

    fn command_line(&self) -> Vec<String> {
        [&self.command.words[..], &self.container.args.0].concat()
    }
}

impl<'a> Command<'a> {
    fn read(local: Field<'a>, container: &Container<'a>) -> Command<'a> {
        let local_words = local.embedded(|field| Some(yaml::texts(field)));
        let words = local_words.unwrap_or_else(|| yaml::texts(&container.command));
        let is_local = local.exists();
        Command { words, is_local, field: if is_local { local } else { container.command.clone() } }
    }

    fn validate(&self) {
        if !self.field.exists() {
            self.field.error(
                "is missing; images do not run locally, so set it or the annotation zeroscale.dev/local-command",
            );
        } else if self.words.first().is_none_or(String::is_empty) {
            self.field.error("must start with a program");
        }
    }
}

fn validate_port(port: &Port<'_>, is_worker: bool) {
    if port.protocol.value.is_some_and(|protocol| !protocol.eq_ignore_ascii_case("TCP")) {
        port.protocol.field.error("must be TCP");
    }
    let name = port.name.value.unwrap_or_default();
    // A worker's port is its own business.
    if !is_worker && !name.is_empty() && is_h2c(port).is_none() {
        port.name.field.error(format_args!("{name:?} is neither http1 nor h2c"));
    }
}

/// `None` unless the port's name is that of a protocol.
fn is_h2c(port: &Port<'_>) -> Option<bool> {
    match port.name.value? {
        "h2c" => Some(true),
        "http1" => Some(false),
        _ => None,
    }
}
