//! What a service's pods run, and how they scale. A change of a [`Template`] makes a new revision, unless only its scaling changes.

use super::annotations;
use super::probe::Probe;
use super::yaml::Field;
use knative::annotations::{Annotations, without_cluster};
use model::service::StopSignal;
use model::settings::{self, ALL, Given, Kind, Setting};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use supervisor::config::{Check, WorkerProbe};
use supervisor::container::is_run_command;

/// Of the command and the variables together. The reaper takes them in one message.
const BYTES_MAX: usize = 32 << 10;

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
    /// It runs once for each deploy, before the revision's pods start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) release_command: Vec<String>,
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
    pub(super) fn respell_texts(&mut self) {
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

/// A positive quantity, in thousandths.
pub(super) fn thousandths(field: &Field<'_>) -> Option<i64> {
    let text = field.text()?;
    let units = model::quantity::parse(text).filter(|units| *units >= 0.0);
    let units = units.or_else(|| field.invalid(format_args!("{text:?} is not a quantity such as 250m")))?;
    Some((units * 1000.0).ceil() as i64).filter(|thousandths| *thousandths > 0)
}

/// Why a service cannot set a variable of this name.
pub(super) fn variable_problem(name: &str) -> Option<String> {
    if ["PORT", "K_SERVICE", "K_CONFIGURATION", "K_REVISION"].contains(&name) {
        return Some(format!("{name} is set for each pod, and cannot be changed"));
    }
    (name.is_empty() || name.contains(['=', '\0'])).then(|| format!("{name:?} is not a variable's name"))
}
