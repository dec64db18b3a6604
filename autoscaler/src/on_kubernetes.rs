//! The program's wiring for `ZEROSCALE_PLATFORM=kubernetes`.
//!
//! Stats come only over gRPC and only with a token: Knative's websocket port
//! stays closed, and no pod is scraped.

use crate::settings::Settings;
use crate::{Running, admin, flags, open};
use autoscaler::stats::grpc::intake::Intake;
use autoscaler::stats::grpc::{self, Access};
use autoscaler::{AFTER_ANSWERS, Autoscaler, Config, Links};
use kube_api::names::{DIAGNOSTICS_PORT, WEBHOOK_PORT};
use kube_checks::config::Config as ControllerConfig;
use kube_controller::controller;
use kube_controller::doze_agent::Options as DozeAgentOptions;
use kube_watch::auth::Authenticator;
use kube_watch::cluster::Cluster;
use kube_watch::signals::Sink;
use metrics_exporter_prometheus::PrometheusHandle;
use model::compat::Compat;
use model::revision::RevisionId;
use policy::load::collect::Silence;
use policy::signal::{Reading, SignalSpec};
use runtime::config::env::Env;
use runtime::shutdown::Shutdown;
use runtime::{clock, critical};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Reads the controller's settings.
pub(crate) fn read(env: &mut Env, compat: Compat) -> ControllerConfig {
    let for_other_transports = [
        flags::WEBSOCKET,
        flags::WEBSOCKET_MESSAGE_BYTES,
        flags::SILENCE,
        flags::SCRAPE,
        flags::SCRAPE_MAX,
        flags::MESH,
    ];
    env.has_no_effect(&for_other_transports, "on Kubernetes, where stats come over gRPC");
    ControllerConfig::read(env, compat)
}

/// Runs `--await-release`.
pub(crate) fn await_release() -> Result<(), String> {
    let runtime = runtime::executor::for_main().map_err(|error| error.to_string())?;
    runtime.block_on(controller::uninstall::await_release())
}

/// Runs `--doze-agent` until a signal arrives.
pub(crate) fn doze_agent(options: DozeAgentOptions) -> Result<(), String> {
    let runtime = runtime::executor::for_main().map_err(|error| error.to_string())?;
    runtime.block_on(async {
        let mut signals = runtime::signals::Signals::new().map_err(|error| error.to_string())?;
        tokio::select! {
            result = kube_controller::doze_agent::run(options) => result,
            _ = signals.next() => Ok(()),
        }
    })
}

/// Passes the CPU, memory and trigger signals from the cluster to the autoscaler.
struct SignalSink {
    autoscaler: Autoscaler,
}

impl Sink for SignalSink {
    fn set_signals(&self, revision: &RevisionId, spec: Option<Arc<SignalSpec>>) {
        self.autoscaler.set_signals(revision, spec, clock::now());
    }

    fn observe(&self, revision: &RevisionId, reading: &Reading) {
        self.autoscaler.observe(revision, reading, clock::now());
    }
}

/// Connects to the cluster, opens the ports, and starts the controller and the decision loop.
pub(crate) fn start(
    settings: &Settings,
    config: &ControllerConfig,
    recorder: PrometheusHandle,
    shutdown: &Shutdown,
    platform_stop: CancellationToken,
) -> Result<Running, String> {
    let mut tasks = JoinSet::new();
    let cluster = Cluster::connect(&mut tasks)?;
    let grpc_port = open("stats", flags::STATS, settings.stats)?;
    let admin_port = open("admin", flags::ADMIN, settings.admin)?;
    let loopback = (Ipv4Addr::LOCALHOST, DIAGNOSTICS_PORT).into();
    let diagnostics_port = open("diagnostics", flags::DIAGNOSTICS, settings.diagnostics.unwrap_or(loopback))?;
    // The webhook listens on the admin port's IP address, so an error names the admin flag.
    let webhook = open("webhook", flags::ADMIN, SocketAddr::new(settings.admin.ip(), WEBHOOK_PORT))?;
    let access = Access::Tokens(Authenticator::start(cluster.clone(), &mut tasks));
    let ready = CancellationToken::new();

    // An idle pod without a sidecar causes no stats at all, so a lack of stats must count as no load.
    let scaler_config = Config { silence: Silence::Idle, after_reports: AFTER_ANSWERS, ..settings.config.clone() };
    let autoscaler = Autoscaler::new(scaler_config);
    let links = controller::Links {
        sink: Arc::new(SignalSink { autoscaler: autoscaler.clone() }),
        webhook,
        ready: ready.clone(),
    };
    let (platform, outages) = controller::start::start(cluster, config.clone(), links, tasks, platform_stop);

    let source = admin::Source {
        autoscaler: autoscaler.clone(),
        snapshots: platform.snapshots.clone(),
        file: None,
        ready: Some(ready),
        recorder,
        platform_metrics: Some(Arc::new(move || outages.exposition())),
    };
    source.serve(admin_port, Some(diagnostics_port), settings, shutdown);
    let intake = Intake::Decisions(autoscaler.clone(), platform.orders.clone());
    critical::spawn("stats port", grpc::accept(grpc_port, intake, settings.limits, access, shutdown.clone()));

    let links = Links { snapshots: platform.snapshots.clone(), orders: platform.orders, stats: None };
    critical::spawn("decision", autoscaler::run(autoscaler.clone(), links, shutdown.clone()));
    Ok(Running { autoscaler, snapshots: platform.snapshots, platform: platform.ended })
}
