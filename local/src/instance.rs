//! The life of an instance, which `run` and `up` share: start, serve until a signal, shut down.

pub(crate) mod actions;
pub(crate) mod activities;
pub(crate) mod busy_cpu;
pub(crate) mod claim;
pub(crate) mod demand;
pub(crate) mod deploy;
pub(crate) mod environment;
pub(crate) mod flags;
pub(crate) mod give_up;
pub(crate) mod holds;
pub(crate) mod logs;
mod pause;
pub(crate) mod rest;
pub(crate) mod room;
pub(crate) mod setting_flags;
pub(crate) mod sockets;
pub(crate) mod state;
mod turns;

use crate::assemble::{self, Components, Ingress};
use crate::origins::Lookup;
use crate::settings::Settings;
use crate::{EXIT_USAGE, admin};
use claim::Claims;
use flags::{InstanceFlags, LogFormat};
use holds::{Holder, Holds};
use model::revision::RevisionId;
use runtime::critical;
use runtime::net::fds::{self, Budget};
use runtime::signals::{Ending, Signals};
use runtime::telemetry::{self, Format, log_writer};
use sd_notify::NotifyState;
use state::State;
use std::process::ExitCode;
use std::sync::Arc;
use supervisor::config::ReaperCommand;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

/// Hidden first argument by which this program becomes the reaper.
pub(crate) const REAPER_ARGUMENT: &str = "__guard";

/// As a shell reports a program ended by Ctrl-C.
pub(crate) const EXIT_INTERRUPTED: u8 = 130;

/// Reports invalid flags, or installs the logger and runs `serve`.
pub(crate) fn main(
    flags: &InstanceFlags,
    settings: Result<Settings, Vec<String>>,
    serve: impl AsyncFnOnce(Settings) -> anyhow::Result<ExitCode>,
) -> ExitCode {
    let Ok(settings) = settings.inspect_err(|errors| errors.iter().for_each(|error| report!("{error}"))) else {
        return ExitCode::from(EXIT_USAGE);
    };
    let format = match flags.log_format {
        LogFormat::Text => Format::Text,
        LogFormat::Json => Format::Json,
    };
    telemetry::install(format, flags.log_level.parse().unwrap_or(tracing::Level::INFO));
    on_runtime(serve(settings)).unwrap_or_else(|error| {
        report!("{error:#}");
        ExitCode::FAILURE
    })
}

/// Runs a future on the control thread's runtime.
pub(crate) fn on_runtime<T>(future: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    runtime::executor::for_main()?.block_on(future)
}

/// Started components, with their admin socket and saved state.
pub(crate) struct Instance {
    pub(crate) components: Components,
    /// Takes the commands that deploy, under `up`.
    pub(crate) deploys: Option<mpsc::Sender<deploy::Request>>,
    pub(crate) origins: Lookup,
    socket: Option<admin::Listener>,
    metrics_port: Option<TcpListener>,
    state: State,
    claims: Claims,
    /// Those of the settings.
    revisions: Vec<RevisionId>,
}

impl Instance {
    /// # Errors
    /// Those of [`assemble::start`], and a metrics port that cannot be opened.
    pub(crate) fn start(
        mut settings: Settings,
        listeners: Vec<TcpListener>,
        ingress: Option<Ingress>,
        state: State,
        claims: Claims,
    ) -> anyhow::Result<Instance> {
        let (mut reaper, budget) = prepare();
        reaper.locks.clone_from(&claims.pods);
        let metrics_port = settings.metrics_listen.map(admin::metrics_port::open).transpose()?;
        let socket = admin::open().inspect_err(|error| {
            tracing::warn!(error = format!("{error:#}"), "no admin socket: `status` will not find this instance");
        });
        let holds = Holds::saved(&state);
        for (service, ..) in holds.iter().filter(|(_, holder, _)| matches!(holder, Holder::Sleep(_))) {
            settings.services.iter_mut().filter(|app| app.spec.service == *service).for_each(|app| app.initial = 0);
        }
        let own_origins = settings.origins.take();
        let origins: Lookup = Arc::new(move |_| own_origins.clone());
        let components = assemble::start(settings, listeners, ingress, reaper, budget)?;
        let actions = &components.actions;
        holds.into_iter().for_each(|(service, holder, time)| _ = actions.holds.set(&service, holder, time));
        actions.holds.save_to(state.clone());
        actions.pods.suspend(actions.holds.services(true));
        state.restore_history(&components.autoscaler);
        let revisions = components.snapshots.borrow().revisions.keys().cloned().collect();
        Ok(Instance { components, deploys: None, origins, socket: socket.ok(), metrics_port, state, claims, revisions })
    }

    /// Serves until a signal arrives or a component fails.
    pub(crate) async fn serve(self, mut signals: Signals) -> ExitCode {
        let Instance { components, deploys, origins, socket, metrics_port, state, claims: _claims, revisions } = self;
        components.actions.begin_asleep(&revisions);
        let source = admin::Source::new(&components, state.clone()).with_origins(origins);
        if let Some(listener) = metrics_port {
            tokio::spawn(admin::metrics_port::serve(listener, source.clone(), components.control.clone()));
        }
        let services = admin::Services { actions: components.actions.clone(), deploys };
        let admin = socket.map(|socket| socket.with_services(services).serve(source));
        if components.address.port() != 0 {
            log_writer::stdout().push(format!("zeroscale: listening on http://{}\n", components.address).as_bytes());
        }
        let autoscaler = components.autoscaler.clone();
        // These do nothing unless systemd started us.
        let _ = sd_notify::notify(&[NotifyState::Ready]);
        let ending = tokio::select! {
            ending = signals.next() => {
                tracing::info!(?ending, "shutting down");
                Some(ending)
            }
            error = critical::ended() => {
                tracing::error!(error, "zeroscale cannot continue");
                None
            }
            never = state.keep(&autoscaler) => never,
        };
        let _ = sd_notify::notify(&[NotifyState::Stopping]);
        // After a failure the apps still get TERM and time to save their state.
        let code = end(components, signals, ending.unwrap_or(Ending::Terminated)).await;
        state.save_all(&autoscaler, true).await;
        if let Some(admin) = admin {
            admin.close().await;
        }
        if ending.is_some() { code } else { ExitCode::FAILURE }
    }
}

/// Raises the file descriptor limit. Pods keep the original limit.
pub(crate) fn prepare() -> (ReaperCommand, Budget) {
    let mut reaper = ReaperCommand::own(REAPER_ARGUMENT);
    match fds::raise() {
        Ok((old, budget)) => {
            reaper.soft_nofile = Some(old);
            (reaper, budget)
        }
        Err(error) => {
            tracing::warn!(%error, "cannot raise the file descriptor limit");
            (reaper, Budget::unlimited())
        }
    }
}

/// Shuts down gracefully. A second signal kills the pods.
pub(crate) async fn end(components: Components, mut signals: Signals, ending: Ending) -> ExitCode {
    tokio::select! {
        () = components.stop() => match ending {
            Ending::Terminated => ExitCode::SUCCESS,
            Ending::Interrupted => ExitCode::from(EXIT_INTERRUPTED),
        },
        _ = signals.next() => {
            supervisor::reaper::kill_pods();
            ExitCode::FAILURE
        }
    }
}
