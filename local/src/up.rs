//! `zeroscale up` serves the services in some files, folders and Compose projects, and `zeroscale check` validates them.
//!
//! | job | module |
//! | --- | --- |
//! | reading the files and containers | [`watch`], [`disk`], [`yaml`], [`reader`], [`manifest`], [`named_files`] |
//! | a Knative Service | [`knative_service`], [`template`], [`probe`], [`traffic`] |
//! | the short form, and a container's labels | [`apps`], [`script`], [`salvage`], [`env_file`], [`containers`](mod@containers), [`flat`] |
//! | what all forms share | [`service`], [`name`], [`annotations`], [`triggers`], [`needs`], [`urls`], [`mistakes`] |
//! | who may reach a service | [`guards`], [`stray_guards`], [`access`] |
//! | naming revisions and resolving their settings | [`ledger`], [`defaults`], [`revision`], [`origins`] |
//! | applying an edit | [`rollout`], [`conflicts`], [`isolation`], [`last_good`], [`ports`] |
//! | deploying a service | [`record`], [`deploys`], [`steps`], [`placement`], [`running`] |
//! | validating without serving | [`check`](mod@check) |
//! | a service's settings for `simulate` | [`simulated`] |

mod access;
mod annotations;
mod apps;
mod check;
mod conflicts;
mod containers;
mod defaults;
mod deploys;
mod disk;
mod env_file;
mod flat;
mod guards;
mod isolation;
mod knative_service;
mod last_good;
mod ledger;
mod manifest;
mod mistakes;
mod name;
mod named_files;
mod needs;
mod origins;
mod placement;
mod ports;
mod probe;
mod reader;
mod record;
mod revision;
mod rollout;
mod running;
mod salvage;
#[cfg(test)]
mod schema;
mod script;
mod service;
pub(crate) mod simulated;
mod steps;
mod stray_guards;
mod template;
mod traffic;
mod triggers;
mod urls;
mod watch;
mod yaml;

pub(crate) use check::check;

use crate::assemble::Ingress;
use crate::compose::{ComposeFlags, Described, Projects};
use crate::instance::claim::{self, Claims};
use crate::instance::flags::InstanceFlags;
use crate::instance::setting_flags::{LOAD, SettingFlags};
use crate::instance::sockets::Sockets;
use crate::instance::state::{self, State};
use crate::instance::{self, Instance};
use crate::settings::Settings;
use activator::IngressSettings;
use activator::config::Routes;
use anyhow::Context;
use defaults::Defaults;
use ledger::Ledger;
use manifest::{Edit, Manifest, subject_of};
use ports::Ports;
use rollout::Rollout;
use runtime::config::env::Env;
use runtime::critical;
use runtime::signals::Signals;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use watch::Vouched;

/// Commands that wait for the files to be read; further ones wait in their connections.
const REQUESTS_MAX: usize = 64;

pub(crate) const SAMPLE: &str = "\
A file such as this serves http://site.localhost:8080:
  apps:
    site:
      command: python3 -m http.server --bind 127.0.0.1 $PORT
      sleep-after: 10m";

pub(crate) fn in_short_help(flag: clap::Arg) -> clap::Arg {
    crate::cli::in_short_help(flag, &["files", "listen", "sleep_after", "projects", "kube", "namespace"])
}

pub(crate) const NOTES: &str = "\
Each service answers this machine at http://NAME.localhost:PORT, and other machines at its `hosts` and its `port`.
The files are read again when they change. SIGHUP also retries the edits that have failed.
The flags for scaling, pods and requests are defaults, which a service's own settings override.

Exit codes: 0 after SIGTERM, 1 on failure or for an invalid file, 64 for invalid usage, 130 after Ctrl-C.";

#[derive(Debug, clap::Args)]
pub(crate) struct UpFlags {
    /// YAML files with `apps` or Knative Services, or directories of them
    #[arg(required_unless_present = "projects", value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    compose: ComposeFlags,
    #[command(flatten)]
    load: SettingFlags<LOAD>,
    #[command(flatten)]
    instance: InstanceFlags,
}

impl UpFlags {
    pub(crate) fn has_projects(&self) -> bool {
        !self.compose.projects.is_empty()
    }

    fn defaults(&self) -> Defaults {
        Defaults::new(&self.instance, &self.load.0, &self.compose)
    }

    #[cfg(all(test, feature = "kube"))]
    pub(crate) fn spec_of(&self, service: &str) -> model::service::ServiceSpec {
        let defaults = self.defaults();
        let manifest = Edit::of(&self.files, &Described::default(), &defaults)
            .valid()
            .unwrap_or_else(|errors| panic!("{errors:?}"));
        let read = &manifest.services[service];
        (*revision::resolve(service, "", &read.templates[0].1, read.may_scale_out(), &defaults).spec).clone()
    }

    /// The instance's settings, or what is wrong with the flags.
    fn settings(&self) -> Result<Settings, Vec<String>> {
        let mut errors = self.defaults().errors();
        let settings = Settings::new(&self.instance, &mut errors);
        if errors.is_empty() { Ok(settings) } else { Err(errors) }
    }

    /// An instance is known by its files and projects, in any order.
    fn state(&self) -> Option<PathBuf> {
        let projects = self.compose.projects.iter().map(|project| format!("compose-{project}").into());
        // A shell completes a directory's name with a slash.
        let files = self.files.iter().flat_map(std::path::absolute).map(|path| PathBuf::from_iter(path.components()));
        let files: BTreeSet<PathBuf> = files.chain(projects).collect();
        state::place(self.instance.state_dir.as_deref(), &Vec::from_iter(files))
    }

    /// A directory may get its first file later.
    fn has_folder(&self) -> bool {
        self.files.iter().any(|path| path.is_dir())
    }

    /// Only an edit may leave nothing to do.
    fn check_not_empty(&self, manifest: &Manifest) -> Result<(), Vec<String>> {
        let error =
            |file: &PathBuf| format!("{}: there is no Service of serving.knative.dev/v1, and no app", file.display());
        let is_empty = manifest.services.is_empty() && manifest.listeners.is_empty() && manifest.containers.is_empty();
        if is_empty { Err(self.files.iter().map(error).collect()) } else { Ok(()) }
    }
}

fn containers(projects: Option<&Projects>) -> tokio::sync::watch::Receiver<Described> {
    projects.map_or_else(|| tokio::sync::watch::channel(Described::default()).1, Projects::described)
}

fn fail(errors: &[String]) -> ExitCode {
    errors.iter().for_each(|error| report!("{error}"));
    ExitCode::FAILURE
}

pub(crate) fn main(flags: &UpFlags) -> ExitCode {
    instance::main(&flags.instance, flags.settings(), async |settings| serve(flags, settings).await)
}

/// Why `up` does not start at all: an error that no earlier version makes up for, or nothing to serve.
fn fatal_errors(flags: &UpFlags, edit: &Edit, recalled: &Manifest, awaits_engine: bool) -> Option<Vec<String>> {
    let errors = edit.blame.iter().flat_map(|blame| &blame.errors).chain(&edit.outages);
    let errors = Vec::from_iter(errors.cloned());
    let is_fatal = |file: &PathBuf| {
        let is_named = flags.files.contains(file);
        // Without its listeners, the other files' services could be served without TLS.
        let text = edit.reading.texts.get(&service::Source::File(file.clone()));
        let is_vital = is_named || text.is_some_and(|text| text.contains("listeners"));
        is_vital && !recalled.files.contains_key(file) || is_named && !file.exists()
    };
    if let Some(blame) = &edit.blame {
        let mut refused = edit.manifest.files.keys().filter(|file| blame.by_subject.contains_key(&subject_of(file)));
        if blame.is_general || refused.any(is_fatal) {
            return Some(errors);
        }
    }
    let may_serve_later = awaits_engine || flags.has_folder() || edit.blame.is_some() && !recalled.services.is_empty();
    match flags.check_not_empty(&edit.manifest) {
        Err(empty) if !may_serve_later => Some(if errors.is_empty() { empty } else { errors }),
        _ => None,
    }
}

const ANOTHER_INSTANCE: &str = "another zeroscale runs these apps, and each would run twice; see `zeroscale status`";

async fn serve(flags: &UpFlags, mut settings: Settings) -> anyhow::Result<ExitCode> {
    let mut claims = Claims::default();
    let subjects = claim::subjects(&flags.files);
    if let Some(file) = subjects.iter().find(|subject| claim::overlaps_another(subject)) {
        anyhow::bail!("{}: {ANOTHER_INSTANCE}", file.display());
    }
    for file in subjects {
        anyhow::ensure!(claims.add(&file).await?, "{}: {ANOTHER_INSTANCE}", file.display());
    }
    let signals = Signals::new()?.without_hangup();
    let hangup = signal(SignalKind::hangup())?;
    let mut sockets = Sockets::inherit()?;
    let mut env = Env::new(std::env::vars_os());
    let mut ingress = IngressSettings::read(&mut env);
    ingress.trust = settings.trust.clone();
    env.has_no_effect(&["ZEROSCALE_TRUSTED_PEERS"], "in this program; see --trusted-proxies");
    instance::environment::apply("up", &mut env, &mut settings);
    let ingress = env.finish(ingress).map_err(|errors| anyhow::anyhow!("{errors}"))?;

    let mut defaults = flags.defaults();
    defaults.listen = sockets.main_address(flags.instance.listen)?;
    defaults.passed_ports = sockets.passed_ports();
    let mut projects = None;
    if !flags.compose.projects.is_empty() {
        projects = Some(Projects::open(&flags.compose).await.map_err(anyhow::Error::msg)?);
    }
    let mut files = watch::Files::new(flags.files.clone(), containers(projects.as_ref()), defaults.clone());
    let ledger = Ledger::load(flags.state().as_deref());
    let recalled = Arc::new(ledger.last_good.recall(&flags.files, &defaults));
    let edit = files.read(recalled.clone(), Vouched::All).await.edit;
    let awaits_engine = projects.as_ref().is_some_and(|projects| !projects.has_engine());
    if let Some(errors) = fatal_errors(flags, &edit, &recalled, awaits_engine) {
        return Ok(fail(&errors));
    }
    let address = sockets.reserve(flags.instance.listen)?;
    let state = State::open(flags.state()).context(ANOTHER_INSTANCE)?;
    let routes = tokio::sync::watch::Sender::default();
    let mut ingress = Ingress { routes: Routes::new(routes.subscribe(), address.ip()), settings: ingress };
    if let Some(projects) = &projects {
        ingress.routes.host_addresses = projects.host_addresses().await;
    }
    let mut instance = Instance::start(settings, Vec::new(), Some(ingress), state.clone(), claims)?;
    instance.components.address = address;
    let ports = Ports::new(address, sockets, instance.components.fds.clone());
    let mut rollout = Rollout::new(&instance.components, defaults.clone(), state, (ledger, recalled), ports, routes);
    if let Some(projects) = projects {
        projects.serve(&instance.components.actions, rollout.bystanders());
    }
    if let Err(errors) = rollout.start(edit, flags.has_folder()).await {
        instance.components.stop().await;
        return Ok(fail(&errors));
    }
    let (changes, changed) = mpsc::channel(1);
    let (requests, asked) = mpsc::channel(REQUESTS_MAX);
    instance.deploys = Some(requests);
    let in_force = rollout.in_force();
    instance.origins = Arc::new(move |name| origins::of(name, in_force.borrow().services.get(name)?, &defaults));
    tokio::spawn(isolation::announce(rollout.in_force(), instance.components.activator.clone()));
    critical::spawn("file watcher", files.follow(rollout.in_force(), hangup, asked, changes));
    critical::spawn("rollout", rollout.run(changed));
    Ok(instance.serve(signals).await)
}
