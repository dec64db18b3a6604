//! The sidecar in front of one app.
//!
//! It enforces the concurrency limit and timeouts, counts requests for the autoscaler, responds to
//! probes, and drains. The request path starts in `proxy/mod.rs`.
//!
//! Besides running in a Knative pod, a sidecar can be:
//!
//! - *injected*: Zeroscale has added it to the pod of an ordinary Kubernetes workload.
//! - *embedded*: it runs inside another program, its *owner*, such as `zeroscale`, whose activator calls it.
//! - *standalone*: a person has started the program `queue-proxy`.

pub mod activity;
mod announce;
mod app_address;
pub mod awake;
mod config;
mod dismiss;
mod drain;
pub mod env;
mod kubelet;
mod last_resort;
mod lease;
mod ports;
pub mod process_log;
mod proxy;
mod push;
pub mod readiness;
mod report;
mod responses;
mod retire;
mod sidecar;

use crate::proxy::ProxyService;
pub use config::Config;
pub use readiness::{Check, Readiness};
use tokio::runtime::Handle;

use http_proxy::message::headers::NamePeer;
use http_proxy::net::tls::Acceptor;
use http_proxy::server::callee::Callee;
use http_proxy::server::serve::Port;
use http_proxy::server::serve::port::{DrainRules, LINGER};
use http_proxy::server::worker::{Worker, Workers};
use model::compat::Compat;
use model::revision::NO_LIMIT;
use model::service::DEFAULT_REQUEST_TIMEOUT;
use ports::{admin, autometric, usermetric};
use push::Push;
use report::Latest;
use request_telemetry::Observer;
use runtime::critical;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
use sidecar::Sidecar;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// The longest quiet period of an injected sidecar's drain. Each request restarts that period, and the sidecar's
/// clients keep their connections until they are asked to close them, so without a limit it would never end.
const INJECTED_QUIET_MAX: Duration = Duration::from_secs(12);
/// How long an injected sidecar waits for SIGTERM after the app's preStop hook, before it cancels the drain. On a busy
/// node the signal can arrive seconds after the hook.
const INJECTED_HOOK_WATCH: Duration = Duration::from_secs(5);

/// A sidecar's listeners. All but the first are optional.
pub struct Sockets {
    /// The main port, for requests and probes.
    pub serving: TcpListener,
    /// The main port over TLS.
    pub serving_tls: Option<(TcpListener, Acceptor)>,
    /// The port for the app's preStop hook.
    pub admin: Option<TcpListener>,
    /// The port with request metrics for the operator.
    pub user_metrics: Option<TcpListener>,
    /// The port from which the autoscaler scrapes the stat of the last second.
    pub autometric: Option<TcpListener>,
    /// The port at which the app takes the busy lease. It must be on loopback.
    pub lease: Option<TcpListener>,
}

impl Sockets {
    /// Returns the sockets of a sidecar that has only the main port.
    pub fn serving(serving: TcpListener) -> Sockets {
        Sockets { serving, serving_tls: None, admin: None, user_metrics: None, autometric: None, lease: None }
    }
}

/// The services that a sidecar uses.
pub struct Links {
    /// The sink that gets a stat every second.
    pub stats: Option<StatSink>,
    /// Metrics, traces and the request log.
    pub observer: Observer,
    /// The worker thread that serves the requests.
    pub worker: Worker,
}

/// Runs a sidecar. Call it on the thread of `links.worker`.
///
/// When `shutdown` drains, the sidecar keeps serving until no request has arrived for the quiet period, and returns
/// after its last request has ended. When `shutdown` stops, it returns at once.
pub async fn run(mut config: Config, sockets: Sockets, links: Links, shutdown: Shutdown) {
    if config.is_injected() {
        config.drain.hook_watch = INJECTED_HOOK_WATCH;
        config.drain.longest = Some(config.drain.quiet.max(INJECTED_QUIET_MAX));
        // A pod template that an earlier release has injected names no deadline.
        if config.timeouts.total == NO_LIMIT {
            config.drain_deadline.get_or_insert(DEFAULT_REQUEST_TIMEOUT);
        }
    }
    let Sockets { serving, serving_tls, admin, user_metrics, autometric, lease } = sockets;
    let sidecar = Arc::new(Sidecar::new(config, links.observer.clone()));
    let main_port = serve_main(&sidecar, serving, serving_tls, links.worker.clone(), &shutdown);
    let side_ports = SidePorts { admin, user_metrics, autometric, lease };
    run_until_drained(&sidecar, main_port, side_ports, links, Handle::current(), &shutdown).await;
}

/// Creates a sidecar without a main port. Returns what its activator calls, and the counterpart of [`run`], which must
/// run on the thread of `links.worker`.
///
/// Its reports are made on the current thread. If that is the autoscaler's, they wake no other.
pub fn embed(
    config: Config,
    lease: Option<std::net::TcpListener>,
    links: Links,
    shutdown: Shutdown,
) -> (Arc<Callee>, impl Future<Output = std::io::Result<()>> + use<>) {
    // The activator has named the client, and is no hop for `X-Forwarded-For`.
    let config = Config { embedded: true, name_peer: NamePeer::Never, ..config };
    let sidecar = Arc::new(Sidecar::new(config, links.observer.clone()));
    let callee = ProxyService::new(sidecar.clone()).callee(links.worker.clone());
    let reporter = Handle::current();
    let running = async move {
        let lease = lease.map(TcpListener::from_std).transpose().inspect_err(|_| sidecar.connections.stop())?;
        let calls = async {
            drain::wait_until_port_may_close(&sidecar, &shutdown).await;
            sidecar.connections.drain();
        };
        let side_ports = SidePorts { lease, ..SidePorts::default() };
        run_until_drained(&sidecar, calls, side_ports, links, reporter, &shutdown).await;
        Ok(())
    };
    (callee, running)
}

/// The listeners beside the main port. See [`Sockets`].
#[derive(Default)]
struct SidePorts {
    admin: Option<TcpListener>,
    user_metrics: Option<TcpListener>,
    autometric: Option<TcpListener>,
    lease: Option<TcpListener>,
}

/// Runs the sidecar's tasks and its drain. `main_port` completes once it takes no further requests.
async fn run_until_drained(
    sidecar: &Arc<Sidecar>,
    main_port: impl Future<Output = ()>,
    side_ports: SidePorts,
    links: Links,
    reporter: Handle,
    shutdown: &Shutdown,
) {
    let latest_report = Arc::new(Latest::new(&sidecar.config.pod));

    let pushing = spawn_push(sidecar, &latest_report);
    let announcing = spawn_announcement(sidecar, &links.worker);
    let moving_to_preferred = tokio::spawn({
        let sidecar = sidecar.clone();
        async move { sidecar.app.move_to_preferred().await }
    });
    let reporting =
        reporter.spawn(critical::watch("report", report::run(sidecar.clone(), latest_report.clone(), links.stats)));
    let side_ports = spawn_side_ports(sidecar, &latest_report, side_ports);

    let serving = async {
        let drained = async {
            main_port.await;
            drain::finish(sidecar).await;
        };
        tokio::select! {
            () = drained => {}
            never = drain::limit(sidecar, shutdown) => never,
        }
        let _ = sidecar.drain_finished.set(());
        drain::close_side_ports(&side_ports).await;
    };
    tokio::select! {
        () = serving => {}
        () = shutdown.stopping() => {}
    }

    sidecar.drain.close();
    sidecar.connections.stop();
    sidecar.tunnels.stop();
    for port in &side_ports {
        port.stop();
    }
    reporting.abort();
    moving_to_preferred.abort();
    if let Some(task) = pushing {
        task.abort();
    }
    if let Some(task) = announcing {
        task.abort();
    }
}

/// Starts to push stats, if the configuration names a receiver.
fn spawn_push(sidecar: &Arc<Sidecar>, latest_report: &Latest) -> Option<JoinHandle<()>> {
    let push = Push {
        receiver: sidecar.config.stats_push.clone()?,
        reports: latest_report.subscribe(),
        sidecar: sidecar.clone(),
    };
    Some(critical::spawn("stats push", push.run()))
}

/// Starts the task that announces the app's readiness, if there are activators to tell.
fn spawn_announcement(sidecar: &Arc<Sidecar>, worker: &Worker) -> Option<JoinHandle<()>> {
    let activators = announce::Activators::from_config(&sidecar.config)?;
    Some(tokio::spawn(announce::run(sidecar.clone(), worker.clone(), activators)))
}

/// Serves the side ports. Returns their shutdown handles, in the order in which the ports are to close.
fn spawn_side_ports(sidecar: &Arc<Sidecar>, latest_report: &Arc<Latest>, ports: SidePorts) -> Vec<Shutdown> {
    let mut shutdowns = Vec::new();
    if let Some(listener) = ports.lease {
        let shutdown = Shutdown::new();
        let serving = ports::lease::serve(sidecar.clone(), listener, shutdown.clone());
        // An embedded sidecar ends with its pod while the process goes on, so its task must not be critical: the end
        // of a critical task ends the process.
        if sidecar.config.embedded {
            tokio::spawn(serving);
        } else {
            critical::spawn("lease port", serving);
        }
        shutdowns.push(shutdown);
    }
    if let Some(listener) = ports.admin {
        let shutdown = Shutdown::new();
        critical::spawn("admin port", admin::serve(sidecar.clone(), listener, shutdown.clone()));
        shutdowns.push(shutdown);
    }
    if let Some(listener) = ports.user_metrics
        && let Some(metrics) = sidecar.observer.metrics()
    {
        let shutdown = Shutdown::new();
        tokio::spawn(usermetric::serve(metrics, listener, shutdown.clone()));
        shutdowns.push(shutdown);
    }
    if let Some(listener) = ports.autometric {
        let shutdown = Shutdown::new();
        critical::spawn("stat port", autometric::serve(latest_report.clone(), listener, shutdown.clone()));
        shutdowns.push(shutdown);
    }
    shutdowns
}

/// Serves the main port, with and without TLS, until a drain closes it.
async fn serve_main(
    sidecar: &Arc<Sidecar>,
    plaintext: TcpListener,
    tls: Option<(TcpListener, Acceptor)>,
    worker: Worker,
    shutdown: &Shutdown,
) {
    let settings = sidecar.config.serve.clone();
    worker.pool().connect_from(&sidecar.config.app_sources);
    let workers = Workers::only(worker.clone());

    let mut plaintext = Port::from(plaintext);
    if sidecar.config.is_injected() {
        // Clients connect directly, so an idle connection may still send one last request after the port has closed.
        plaintext = plaintext.lingering(LINGER).with_dismissals(sidecar.dismissals.subscribe());
    }
    let plaintext = with_drain_rules(plaintext, sidecar);
    let serving_plaintext = ProxyService::new(sidecar.clone()).serve(plaintext, workers.clone(), settings.clone());
    let serving_tls = async {
        let Some((listener, acceptor)) = tls else { return };
        let port = with_drain_rules(Port::with_tls(listener, acceptor), sidecar);
        ProxyService::new(sidecar.clone()).serve(port, workers.clone(), settings.clone()).await;
    };
    let closing_when_quiet = async {
        tokio::select! {
            () = drain::wait_until_port_may_close(sidecar, shutdown) => {}
            never = dismiss::run(sidecar, worker.pool()), if sidecar.config.is_injected() => never,
        }
        sidecar.connections.drain();
    };
    tokio::join!(serving_plaintext, serving_tls, closing_when_quiet);
}

/// Makes the port respond with `Connection: close` once a drain has begun. A strict sidecar leaves it as it is.
fn with_drain_rules(port: Port, sidecar: &Sidecar) -> Port {
    if sidecar.config.compat == Compat::Strict {
        return port;
    }
    let rules = DrainRules { announced: sidecar.terminated.clone(), remote_linger: LINGER, finishes_handshakes: true };
    port.with_drain_rules(rules)
}
