//! What the wiring of all platforms has in common: its inputs and its result, the listeners, and the link for stats.

use activator::Activator;
use activator::env::{Autoscaler, Settings};
use activator::stats::grpc;
use activator::stats::websocket::{self, Reach};
use futures::future::BoxFuture;
use http_proxy::server::serve::Port;
use model::service::Snapshot;
use request_telemetry::{Component, Setup};
use runtime::critical;
use runtime::net::listen::listen;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSource;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The stages of the program's shutdown, in order.
pub(crate) struct Stages {
    pub(crate) requests: Shutdown,
    /// The link that carries stats to the autoscaler.
    pub(crate) link: Shutdown,
    /// The metrics port and the profiling port.
    pub(crate) side_ports: Shutdown,
    pub(crate) workers: Shutdown,
}

/// The channels between the activator and the task that sends its stats.
pub(crate) struct StatsChannels {
    /// The stats to send.
    pub(crate) source: StatSource,
    /// Where the task publishes the state of its connection.
    pub(crate) reach: watch::Sender<Reach>,
}

/// The activator's connection to its platform. The `join` function of each `on_` module returns it, and also fills in
/// the platform's part of the settings.
pub(crate) struct Joined {
    /// The platform's snapshots.
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The request ports that all revisions share.
    pub(crate) serving: Vec<Port>,
    /// The task that sends stats.
    pub(crate) stats_task: JoinHandle<()>,
    /// The activator's place in EndpointSlices. Only the Kubernetes platform has it.
    pub(crate) membership: Option<Membership>,
    /// Starts the platform's tasks that need the activator.
    pub(crate) on_created: Option<Box<dyn FnOnce(Activator)>>,
}

/// The state of an activator that the leading autoscaler lists in EndpointSlices.
pub(crate) struct Membership {
    /// Whether the API server responds.
    pub(crate) api_server_responds: watch::Receiver<bool>,
    /// After SIGTERM, this resolves once no EndpointSlice lists the activator. It yields false if there was nothing to
    /// wait for.
    pub(crate) unlisted: BoxFuture<'static, bool>,
}

/// Describes this activator for its telemetry.
pub(crate) fn telemetry_setup(settings: &Settings) -> Setup {
    Setup { component: Component::Activator, who: settings.identity.clone(), compat: settings.config.compat, app: None }
}

/// Listens on `address`, and logs that under `name`. An error tells the user to set `variable`.
pub(crate) fn open_port(name: &str, variable: &str, address: SocketAddr) -> Result<TcpListener, String> {
    listen_and_log(name, address)
        .map_err(|error| format!("{name}: cannot listen on {address}: {error}; set {variable}"))
}

fn listen_and_log(name: &str, address: SocketAddr) -> io::Result<TcpListener> {
    let listener = listen(address)?;
    let address = listener.local_addr()?;
    tracing::info!(name, %address, "listening");
    Ok(listener)
}

/// Starts the task that sends stats to the one autoscaler address in `settings`, until `link` drains.
pub(crate) fn spawn_stats_task(settings: &Settings, stats: StatsChannels, link: &Shutdown) -> JoinHandle<()> {
    match settings.autoscaler.clone() {
        Autoscaler::Websocket(settings) => {
            critical::spawn("stats link", websocket::run(settings, stats.source, stats.reach, link.clone()))
        }
        Autoscaler::Stream(address) => critical::spawn("stats link", send_over_grpc(address, stats, link.clone())),
    }
}

/// Sends stats over gRPC, and publishes the state of the connection as a [`Reach`].
async fn send_over_grpc(autoscaler: String, stats: StatsChannels, link: Shutdown) {
    let StatsChannels { source, reach } = stats;
    let (connected_sender, mut connected) = watch::channel(false);
    let mut sending = pin!(grpc::run(autoscaler, source, connected_sender, async move { link.draining().await }));
    loop {
        tokio::select! {
            () = &mut sending => return,
            Ok(()) = connected.changed() => {
                let is_connected = *connected.borrow_and_update();
                reach.send_replace(if is_connected { Reach::Up } else { Reach::Lost });
            }
        }
    }
}
