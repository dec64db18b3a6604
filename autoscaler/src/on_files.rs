//! The program's wiring for the file platform.

use crate::settings::Settings;
use crate::{Running, admin, flags, open};
use autoscaler::stats::forward::{self, Owners};
use autoscaler::stats::grpc::intake::Intake;
use autoscaler::stats::websocket::Sinks;
use autoscaler::stats::{grpc, scrape, websocket};
use autoscaler::{Autoscaler, Links};
use http_proxy::server::side;
use metrics_exporter_prometheus::PrometheusHandle;
use runtime::net::fds::Budget;
use runtime::net::listen::warn_if_public;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{self, StatSource};
use runtime::{clock, critical};
use snapshot_file::follow::follow;
use snapshot_file::orders::write_orders;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
pub(crate) struct Options {
    pub(crate) snapshots: PathBuf,
    pub(crate) orders: PathBuf,
}

/// Opens the ports, and starts the tasks that read the snapshot file, decide, and write the order file.
pub(crate) fn start(
    settings: &Settings,
    options: &Options,
    recorder: PrometheusHandle,
    fd_budget: Budget,
    shutdown: &Shutdown,
    platform_stop: CancellationToken,
) -> Result<Running, String> {
    let transports = &settings.transports;
    let grpc_port = open("stats", flags::STATS, settings.stats)?;
    let websocket_port = open("websockets", flags::WEBSOCKET, transports.websocket)?;
    let profiling_port = open("profiling", "PROFILING_PORT", transports.profiling)?;
    let admin_port = open("admin", flags::ADMIN, settings.admin)?;
    let diagnostics_port = match settings.diagnostics {
        Some(address) => Some(open("diagnostics", flags::DIAGNOSTICS, address)?),
        None => None,
    };

    warn_of_public_ports(settings);

    let file = snapshot_file::Source { path: options.snapshots.clone(), now: clock::now };
    // The second result would receive the file's routes. Dropping it keeps routes and certificates from being read.
    let (snapshots, _) = follow(file, platform_stop.clone().cancelled_owned());
    let (orders, order_writer) = write_orders(options.orders.clone(), snapshots.latest.clone(), platform_stop);

    // With buckets, several replicas share the revisions, so every stat must pass through the forwarder.
    let has_buckets = transports.owners != Owners::default();
    let owners = fixed_owners(transports.owners.clone(), shutdown);
    let (sinks, stats) = if has_buckets { start_forwarder(&owners, shutdown) } else { without_forwarder() };
    let autoscaler = Autoscaler::new(settings.config.clone()).among(owners.clone());
    let intake = if has_buckets {
        Intake::Link(sinks.direct.clone())
    } else {
        Intake::Decisions(autoscaler.clone(), orders.clone())
    };

    let links = Links { snapshots: snapshots.latest.clone(), orders, stats: Some(stats) };
    critical::spawn("decision", autoscaler::run(autoscaler.clone(), links, shutdown.clone()));
    if let Some(scrape) = transports.scrape {
        critical::spawn("scrape", scrape::run(autoscaler.clone(), scrape, fd_budget, shutdown.clone()));
    }
    let grpc_server = grpc::accept(grpc_port, intake, settings.limits, grpc::Access::Open, shutdown.clone());
    critical::spawn("stats port", grpc_server);
    let websocket_settings = websocket::Settings { limits: transports.limits, compat: settings.config.compat, owners };
    critical::spawn("websocket port", websocket::serve(websocket_port, sinks, websocket_settings, shutdown.clone()));
    tokio::spawn(side::serve(profiling_port, shutdown.clone(), |_| async { side::not_found() }));
    critical::spawn("snapshot file", snapshots.ended);

    let source = admin::Source {
        autoscaler: autoscaler.clone(),
        snapshots: snapshots.latest.clone(),
        file: Some(snapshots.health),
        ready: None,
        recorder,
        platform_metrics: None,
    };
    source.serve(admin_port, diagnostics_port, settings, shutdown);
    Ok(Running { autoscaler, snapshots: snapshots.latest, platform: order_writer })
}

fn warn_of_public_ports(settings: &Settings) {
    for address in [settings.stats, settings.transports.websocket] {
        warn_if_public(address, "report load, and so start pods");
    }
    let keda = settings.keda.as_ref().filter(|keda| !keda.checks_clients).map(|keda| keda.address);
    for address in [Some(settings.admin), settings.diagnostics, settings.metrics, keda].into_iter().flatten() {
        warn_if_public(address, "read the services' load");
    }
}

/// Returns a channel whose owners never change. It stays open until the drain begins.
fn fixed_owners(owners: Owners, shutdown: &Shutdown) -> watch::Receiver<Arc<Owners>> {
    let (sender, receiver) = watch::channel(Arc::new(owners));
    let shutdown = shutdown.clone();
    tokio::spawn(async move {
        shutdown.draining().await;
        drop(sender);
    });
    receiver
}

/// Starts the task that routes each stat to the replica that owns it. Returns the sinks for the stats servers, and
/// the source from which the scaler reads this replica's stats.
pub(crate) fn start_forwarder(owners: &watch::Receiver<Arc<Owners>>, shutdown: &Shutdown) -> (Sinks, StatSource) {
    let (local_sink, local_source) = stats::link();
    let (direct_sink, direct_source) = stats::link();
    let (forwarded_sink, forwarded_source) = stats::link();
    let links = forward::Links { direct: direct_source, forwarded: forwarded_source, local: local_sink };
    critical::spawn("stats forwarding", forward::run(links, owners.clone(), shutdown.clone()));
    (Sinks { direct: direct_sink, forwarded: forwarded_sink }, local_source)
}

/// Returns sinks for the stats servers that lead straight to the scaler's source.
fn without_forwarder() -> (Sinks, StatSource) {
    let (sink, source) = stats::link();
    (Sinks { direct: sink.clone(), forwarded: sink }, source)
}
