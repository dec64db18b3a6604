//! The program's wiring for `ZEROSCALE_PLATFORM=kubernetes`.
//!
//! Stats come only over gRPC and only with a token: Knative's websocket port
//! stays closed, and no pod is scraped.

use crate::settings::Settings;
use crate::{Running, admin, flags, open};
use autoscaler::scaler::task::Links;
use autoscaler::stats::grpc::intake::Intake;
use autoscaler::stats::grpc::{Access, accept as serve_stats};
use autoscaler::{AFTER_ANSWERS, Autoscaler, Config};
use kube_api::inject::Injector;
use kube_api::names::{DIAGNOSTICS_PORT, INGRESS_VARIABLE, WEBHOOK_PORT};
use kube_controller::controller;
use kube_controller::doze_agent::Options as DozeAgentOptions;
use kube_state::options::Options as ControllerOptions;
use kube_watch::auth::Authenticator;
use kube_watch::cluster::Cluster;
use kube_watch::signals::Sink;
use metrics_exporter_prometheus::PrometheusHandle;
use model::revision::RevisionId;
use policy::load::collect::Silence;
use policy::signal::{Reading, SignalSpec};
use runtime::config::env::Env;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats;
use runtime::{clock, critical};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
pub(crate) struct Options {
    pod: String,
    injector: Injector,
    controller: ControllerOptions,
    ingress: bool,
}

impl Options {
    pub(crate) fn read(env: &mut Env) -> Options {
        let injector =
            env.own("ZEROSCALE_INJECTOR", |json| serde_json::from_str(json).map_err(|error| error.to_string()));
        Options {
            controller: ControllerOptions::read(env),
            pod: env.required("POD_NAME"),
            injector: injector.unwrap_or_default(),
            ingress: env.flag(INGRESS_VARIABLE),
        }
    }
}

/// Runs `--await-release`.
pub(crate) fn await_release() -> Result<(), String> {
    let runtime = runtime::executor::for_main();
    runtime.map_err(|error| error.to_string())?.block_on(kube_controller::controller::uninstall::await_release())
}

/// Runs `--doze-agent` until a signal arrives.
pub(crate) fn doze_agent(options: DozeAgentOptions) -> Result<(), String> {
    let runtime = runtime::executor::for_main();
    runtime.map_err(|error| error.to_string())?.block_on(async {
        let mut signals = runtime::signals::Signals::new().map_err(|error| error.to_string())?;
        tokio::select! {
            result = kube_controller::doze_agent::run(options) => result,
            _ = signals.next() => Ok(()),
        }
    })
}

struct Signals(Autoscaler);

impl Sink for Signals {
    fn set_signals(&self, revision: &RevisionId, spec: Option<Arc<SignalSpec>>) {
        self.0.set_signals(revision, spec, clock::now());
    }

    fn observe(&self, revision: &RevisionId, reading: &Reading) {
        self.0.observe(revision, reading, clock::now());
    }
}

pub(crate) fn start(
    settings: &Settings,
    options: &Options,
    recorder: PrometheusHandle,
    shutdown: &Shutdown,
    platform_stop: CancellationToken,
) -> Result<Running, String> {
    let mut tasks = JoinSet::new();
    let cluster = Cluster::connect(&mut tasks)?;
    let reports = open("stats", flags::STATS, settings.stats)?;
    let public = open("admin", flags::ADMIN, settings.admin)?;
    let loopback = (Ipv4Addr::LOCALHOST, DIAGNOSTICS_PORT).into();
    let private = open("diagnostics", flags::DIAGNOSTICS, settings.diagnostics.unwrap_or(loopback))?;
    let webhook = open("webhook", flags::ADMIN, SocketAddr::new(settings.admin.ip(), WEBHOOK_PORT))?;
    let access = Access::Tokens(Authenticator::start(cluster.clone(), &mut tasks));
    let ready = CancellationToken::new();
    // Nothing reports for an idle pod without a sidecar.
    let config = Config { silence: Silence::Idle, after_reports: AFTER_ANSWERS, ..settings.config.clone() };
    let autoscaler = Autoscaler::new(config);
    let config = controller::Config {
        pod: options.pod.clone(),
        injector: options.injector.clone(),
        ingress: options.ingress,
        compat: settings.config.compat,
        sink: Arc::new(Signals(autoscaler.clone())),
        webhook,
        ready: ready.clone(),
    };
    let (platform, outages) =
        kube_controller::controller::start::start(cluster, config, options.controller.clone(), tasks, platform_stop);

    let source = admin::Source {
        autoscaler: autoscaler.clone(),
        world: platform.world.clone(),
        file: None,
        ready: Some(ready),
        recorder,
        platform_metrics: Some(Arc::new(move || outages.exposition())),
    };
    source.serve(public, Some(private), shutdown);
    let intake = Intake::Decisions(autoscaler.clone(), platform.orders.clone());
    critical::spawn("stats port", serve_stats(reports, intake, settings.limits, access, shutdown.clone()));
    let (unused, stats) = stats::link();
    let links = Links { world: platform.world.clone(), orders: platform.orders, stats };
    let deciding = autoscaler::scaler::task::run(autoscaler.clone(), links, shutdown.clone());
    critical::spawn("decision", async move {
        // The decision loop ends when the last sender is dropped.
        let _open = unused;
        deciding.await;
    });
    Ok(Running { autoscaler, world: platform.world, platform: platform.ended })
}
