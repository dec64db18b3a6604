//! Reads a Service's `spec.template`. A change of a [`Template`] makes a new revision, unless only its scaling changes.

use super::annotations::{self, Own};
use super::ignored;
use super::probe::{self, Probe};
use super::yaml::{self, Field};
use knative::annotations::{Annotations, without_cluster};
use model::service::StopSignal;
use model::settings::{self, ALL, Given, Kind, Setting};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use supervisor::config::{Check, WorkerProbe};
use supervisor::container::is_run_command;

/// Of the command and the variables together. The reaper takes them in one message.
const BYTES_MAX: usize = 32 << 10;

const POD: &str = "containers containerConcurrency timeoutSeconds responseStartTimeoutSeconds idleTimeoutSeconds
    terminationGracePeriodSeconds initContainers volumes affinity automountServiceAccountToken dnsConfig dnsPolicy
    enableServiceLinks hostAliases hostIPC hostNetwork hostPID imagePullSecrets nodeSelector priorityClassName
    runtimeClassName schedulerName securityContext serviceAccountName shareProcessNamespace tolerations
    topologySpreadConstraints";
const CONTAINER: &str = "command args env envFrom image ports readinessProbe workingDir volumeMounts imagePullPolicy
    livenessProbe name resources securityContext startupProbe terminationMessagePath terminationMessagePolicy";

/// It is saved, so that `traffic` can name an earlier revision after a restart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Template {
    pub(super) command: Vec<String>,
    pub(super) directory: PathBuf,
    pub(super) env: Vec<(String, String)>,
    pub(super) image: Option<String>,
    pub(super) annotations: Annotations,
    pub(super) concurrency: u32,
    /// These three are in seconds, with 0 for the default.
    pub(super) timeout: u32,
    pub(super) response_start_timeout: u32,
    pub(super) idle_timeout: u32,
    pub(super) stop_timeout: Option<u32>,
    /// The port's name says `h2c` or `http1`.
    pub(super) h2c: Option<bool>,
    pub(super) probe: Probe,
    /// The CPU request, of which a CPU target is a percentage.
    pub(super) millicores: Option<i64>,
    pub(super) worker: bool,
    /// `None` in a template that a release saved which did not read these fields.
    pub(super) start: Option<Start>,
    /// The values of settings that a Knative Service has no annotation for, by their names in the table.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) settings: BTreeMap<String, String>,
    /// The port of an app that ignores `PORT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fixed_port: Option<u16>,
    /// Such as `SIGINT`; `None` for SIGTERM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stop_signal: Option<String>,
    /// It runs in place of a command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) container: Option<Container>,
}

/// A Compose service. Its container is looked up at each start, so a recreated one makes no new revision.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Container {
    pub(super) project: String,
    pub(super) service: String,
    pub(super) port: Option<u16>,
    pub(super) is_job: bool,
}

/// How to tell that the app has started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Start {
    pub(super) container_port: Option<u16>,
    pub(super) probe: Option<Probe>,
    /// The seconds that the probe allows, or 0.
    pub(super) budget: u32,
}

impl Template {
    /// Stores a setting's value where a Knative Service has it, if that has a place for it.
    pub(super) fn store(&mut self, setting: &Setting, text: String) {
        if *setting == settings::CONCURRENCY {
            self.concurrency = text.parse().unwrap_or(u32::MAX);
        } else if *setting == settings::STOP_SIGNAL {
            // Releases saved it in this field, and left the default out so that writing it makes no new revision.
            self.stop_signal = Some(text).filter(|signal| *signal != StopSignal::TERM.to_string());
        } else if setting.annotation.is_empty() {
            self.settings.insert(setting.name.to_owned(), text);
        } else {
            self.annotations.insert(setting.annotation.to_owned(), text);
        }
    }

    /// Gives the annotations of text settings their one spelling, so that another spelling makes no new revision.
    fn respell_texts(&mut self) {
        for setting in ALL.iter().filter(|setting| matches!(setting.kind, Kind::Text { .. })) {
            if let Some(Ok(value)) = self.annotations.get(setting.annotation).map(|text| setting.parse(text)) {
                self.annotations.remove(setting.annotation);
                self.store(setting, setting.text(&value));
            }
        }
    }

    /// A setting's annotation, in either of Knative's spellings.
    pub(super) fn annotation(&self, setting: &Setting) -> Option<&str> {
        without_cluster::find(setting, &self.annotations).map(|(_, text)| text)
    }

    /// All settings that the template sets, wherever it stores them.
    pub(super) fn given(&self) -> Given {
        let mut given = Given::default();
        let fields = [
            (&settings::CONCURRENCY, self.concurrency),
            (&settings::TIMEOUT, self.timeout),
            (&settings::RESPONSE_START_TIMEOUT, self.response_start_timeout),
            (&settings::IDLE_TIMEOUT, self.idle_timeout),
        ];
        for (setting, value) in fields.into_iter().filter(|(_, value)| *value > 0) {
            given.set(setting, value);
        }
        if let Some(seconds) = self.stop_timeout {
            given.set(&settings::STOP_TIMEOUT, seconds);
        }
        if let Some(signal) = &self.stop_signal {
            given.read(&settings::STOP_SIGNAL, signal);
        }
        for setting in ALL {
            let named = self.settings.get(setting.name).map(String::as_str);
            let Some(text) = named.or(self.annotation(setting)) else { continue };
            match without_cluster::number(setting, text) {
                Some(number) => given.set(setting, number),
                None => given.read(setting, text),
            }
        }
        given
    }

    /// Whether it is a Compose service, or its command is `docker run` or the like.
    pub(super) fn is_in_container(&self) -> bool {
        self.container.is_some() || is_run_command(&Vec::from_iter(self.command.iter().map(Into::into)))
    }

    /// How to tell that it is ready, if it is a worker that others need.
    pub(super) fn worker_probe(&self) -> Option<WorkerProbe> {
        match self.probe.check() {
            Check::Exec(command) => {
                let declared = self.start.as_ref().and_then(|start| start.container_port);
                Some(WorkerProbe::Exec { command, port: self.probe.port.or(declared) })
            }
            check => Some(WorkerProbe::Port(self.probe.port?, check)),
        }
    }

    /// What it runs, in words.
    pub(super) fn summary(&self) -> String {
        match &self.container {
            Some(Container { project, service, port: Some(port), .. }) => {
                format!("container {project}/{service}, port {port}")
            }
            Some(Container { project, service, is_job: true, .. }) => format!("container {project}/{service}, a job"),
            Some(Container { project, service, .. }) => format!("container {project}/{service}"),
            None => self.command.join(" "),
        }
    }

    /// Whether a pod of a saved template is one of this template too, because they differ at most in how they scale.
    pub(super) fn has_pods_of(&self, saved: &Template) -> bool {
        let without_scaling = |template: &Template| {
            let mut template = Template { millicores: None, ..template.clone() };
            template.annotations.retain(|key, _| !annotations::is_about_scaling(key));
            template.settings.retain(|name, _| settings::named(name).is_some_and(|setting| setting.restarts_pods));
            if saved.start.is_none() || template.container.is_some() {
                template.start = None;
            }
            template
        };
        without_scaling(self) == without_scaling(saved)
    }
}

pub(super) fn is_too_large(command: &[String], env: &[(String, String)]) -> bool {
    let texts = command.iter().chain(env.iter().flat_map(|(name, value)| [name, value]));
    texts.map(|text| text.len() + size_of::<u64>()).sum::<usize>() > BYTES_MAX
}

/// `folder` is the file's, and `concurrency` the default limit. `notes` gets the fields that have no effect.
/// A worker is probed only if it `is_dependency`.
pub(super) fn read(
    template: &Field<'_>,
    own: &Own<'_>,
    folder: &Path,
    concurrency: u32,
    is_dependency: bool,
    notes: &mut Vec<String>,
) -> Template {
    let pod = template.get("spec").required().only(POD);
    let containers = pod.get("containers").items();
    if let Some(second) = containers.get(1) {
        second.error("only one container can run locally");
    }
    let Some(container) = containers.into_iter().next().map(|container| container.only(CONTAINER)) else {
        return pod.get("containers").invalid("must list one container").unwrap_or_default();
    };
    for field in
        [pod.get("initContainers"), pod.get("volumes"), container.get("envFrom"), container.get("volumeMounts")]
    {
        if !field.items().is_empty() {
            field.error("needs a cluster");
        }
    }
    let local = own.get(annotations::LOCAL_COMMAND);
    // With a local command, an absolute directory is one inside the image.
    let directory = container.get("workingDir").text().filter(|path| !(local.exists() && path.starts_with('/')));
    let worker = yaml::boolean(&own.get(annotations::WORKER)).unwrap_or(false);
    let (h2c, container_port, ports) = port(&container, worker);
    let readiness = container.get("readinessProbe");
    let startup = container.get("startupProbe");
    let mut has_startup = startup.exists() && !worker;
    if !worker {
        probe::obstacle(&readiness, &ports).into_iter().for_each(|(field, problem)| field.error(problem));
        if let Some((field, problem)) = probe::obstacle(&startup, &ports) {
            notes.push(format!("{}: {problem}; the probe is ignored", field.place()));
            has_startup = false;
        }
    }
    let startup = has_startup.then_some(startup);
    notes.extend(ignored::of_pod(&pod, &container, worker, is_dependency));
    if directory.is_none() {
        notes.extend(ignored::note(&container.get("workingDir"), "the local command runs in the file's directory"));
    }
    let mut template = Template {
        command: command(&container, &local),
        directory: directory.map_or_else(|| folder.to_owned(), |directory| folder.join(directory)),
        env: container.get("env").items().into_iter().filter_map(variable).collect(),
        image: container.get("image").text().map(str::to_owned),
        annotations: own.of_revision(),
        concurrency: pod.get("containerConcurrency").count().unwrap_or(concurrency),
        timeout: pod.get("timeoutSeconds").count().unwrap_or(0),
        response_start_timeout: pod.get("responseStartTimeoutSeconds").count().unwrap_or(0),
        idle_timeout: pod.get("idleTimeoutSeconds").count().unwrap_or(0),
        stop_timeout: pod.get("terminationGracePeriodSeconds").count(),
        h2c,
        millicores: thousandths(&container.get("resources").get("requests").get("cpu")),
        probe: if worker && is_dependency {
            probe::read_for_worker(readiness, &container)
        } else {
            probe::read(readiness)
        },
        worker,
        start: Some(Start {
            container_port,
            budget: startup.as_ref().map_or(0, probe::budget),
            probe: startup.map(probe::read),
        }),
        ..Template::default()
    };
    template.respell_texts();
    if is_too_large(&template.command, &template.env) {
        container.error("its command, args and env are larger than 32 KiB");
    }
    template
}

fn command(container: &Field<'_>, local: &Field<'_>) -> Vec<String> {
    let given = if local.exists() { local.clone() } else { container.get("command") };
    let mut command = if local.exists() { local.embedded(|field| Some(yaml::texts(field))) } else { None }
        .unwrap_or_else(|| yaml::texts(&container.get("command")));
    if !given.exists() {
        given.error("is missing; images do not run locally, so set it or the annotation zeroscale.dev/local-command");
    } else if command.first().is_none_or(String::is_empty) {
        given.error("must start with a program");
    }
    command.extend(yaml::texts(&container.get("args")));
    command
}

/// A positive quantity, in thousandths.
pub(super) fn thousandths(field: &Field<'_>) -> Option<i64> {
    let text = field.text()?;
    let units = triggers::quantity::parse(text).filter(|units| *units >= 0.0);
    let units = units.or_else(|| field.invalid(format_args!("{text:?} is not a quantity such as 250m")))?;
    Some((units * 1000.0).ceil() as i64).filter(|thousandths| *thousandths > 0)
}

fn variable(entry: Field<'_>) -> Option<(String, String)> {
    let entry = entry.only("name value valueFrom");
    if entry.get("valueFrom").exists() {
        return entry.get("valueFrom").invalid("needs a cluster; set `value`, which may be $(NAME) of the environment");
    }
    let field = entry.get("name").required();
    let name = field.text()?;
    if let Some(problem) = variable_problem(name) {
        return field.invalid(problem);
    }
    Some((name.to_owned(), entry.get("value").text().unwrap_or_default().to_owned()))
}

/// Why a service cannot set a variable of this name.
pub(super) fn variable_problem(name: &str) -> Option<String> {
    if ["PORT", "K_SERVICE", "K_CONFIGURATION", "K_REVISION"].contains(&name) {
        return Some(format!("{name} is set for each pod, and cannot be changed"));
    }
    (name.is_empty() || name.contains(['=', '\0'])).then(|| format!("{name:?} is not a variable's name"))
}

/// The declared protocol and number, and the ways in which a probe may name the port.
fn port<'a>(container: &Field<'a>, worker: bool) -> (Option<bool>, Option<u16>, Vec<&'a str>) {
    let ports = container.get("ports").items();
    if let Some(second) = ports.get(1) {
        second.error("a service has only one port");
    }
    let Some(port) = ports.into_iter().next().map(|port| port.only("containerPort name protocol")) else {
        return (None, None, vec!["0", "8080"]);
    };
    if port.get("protocol").text().is_some_and(|protocol| !protocol.eq_ignore_ascii_case("TCP")) {
        port.get("protocol").error("must be TCP");
    }
    let number = port.get("containerPort");
    let name = port.get("name");
    let declared = number.parse::<u16>("a port number").filter(|number| *number > 0);
    let h2c = match name.text() {
        None | Some("") => None,
        Some(known @ ("h2c" | "http1")) => Some(known == "h2c"),
        // A worker's port is its own business.
        Some(_) if worker => None,
        Some(other) => name.invalid(format_args!("{other:?} is neither http1 nor h2c")),
    };
    (h2c, declared, [Some("0"), number.text().or(Some("8080")), name.text()].into_iter().flatten().collect())
}
