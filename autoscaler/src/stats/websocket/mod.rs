//! The server of Knative's WebSocket protocol, over which activators and other replicas send stats.
//!
//! `request` handles probes and the upgrade, and `connection` reads the messages. Unlike in
//! Knative, connections, message size, message rate, buffered bytes and idle time all have
//! [`Limits`].

mod connection;
mod metered;
mod request;

use crate::metrics::count_refusal;
use crate::stats::forward::Owners;
use http::{Request, Response, StatusCode};
use http_proxy::body::Body;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use metrics::{Counter, Gauge, counter, gauge};
use model::compat::Compat;
use runtime::net::accept;
use runtime::quota::{Permit, Quota};
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The head of a request must be complete this long after it began, as in Knative.
const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
const HEAD_BYTES_MAX: usize = 16 << 10;
/// The most connections that are accepted beyond the limit, for the kubelet's probes.
const PROBES_MAX: usize = 16;
/// The lifetime of a connection that is accepted beyond the limit.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Open connections on the WebSocket stats port, upgraded or not.
pub(crate) const CONNECTIONS: &str = "zeroscale_autoscaler_websockets";

/// Resource limits on the senders of stats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most open connections. Further connections are closed, unless they carry the kubelet's probes.
    pub connections: usize,
    /// The size limit of one message, in bytes. A longer message ends its connection with code 1009.
    /// Knative's activator reports all its revisions in one message, and the default fits 150,000 revisions.
    pub message_bytes: usize,
    /// The budget for incomplete messages across all connections, in bytes. A connection that exceeds
    /// the budget is closed with code 1013.
    pub bytes: usize,
    /// Messages per second on one connection, and the burst size. A faster sender is throttled.
    pub rate: u32,
    /// The idle timeout of a connection. Senders ping every 3 s.
    pub silence: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections: 1000,
            message_bytes: 16 << 20,
            bytes: 256 << 20,
            rate: 5000,
            silence: Duration::from_secs(60),
        }
    }
}

/// The settings of the WebSocket server.
#[derive(Clone)]
pub struct Settings {
    pub limits: Limits,
    /// The compatibility mode. Strict mode keeps a stat's timestamp even if it is in the future.
    pub compat: Compat,
    /// The owner of each bucket (a share of the revisions). A request for another replica's bucket is not upgraded.
    pub owners: watch::Receiver<Arc<Owners>>,
}

/// The channels that take the received stats.
#[derive(Clone)]
pub struct Sinks {
    /// Stats from activators and from Knative's autoscaler replicas.
    pub direct: StatSink,
    /// Stats forwarded by our other replicas. For a single replica, this is the same sink as `direct`.
    pub forwarded: StatSink,
}

/// The state that all connections share.
struct Shared {
    settings: Settings,
    sinks: Sinks,
    shutdown: Shutdown,
    connections: AtomicUsize,
    /// The bytes that are charged to the budget [`Limits::bytes`].
    buffered_bytes: AtomicUsize,
    connections_gauge: Gauge,
    accepted_messages: Counter,
}

/// Counts one connection until it is dropped.
struct Slot {
    shared: Arc<Shared>,
}

impl Slot {
    /// Takes a slot, or returns `None` if the connection limit is reached.
    fn try_acquire(shared: &Arc<Shared>) -> Option<Slot> {
        let already_open = shared.connections.fetch_add(1, Ordering::Relaxed);
        shared.connections_gauge.increment(1.0);
        // A slot beyond the limit is dropped at once, which undoes both increments.
        let slot = Slot { shared: shared.clone() };
        if already_open < shared.settings.limits.connections { Some(slot) } else { None }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.shared.connections.fetch_sub(1, Ordering::Relaxed);
        self.shared.connections_gauge.decrement(1.0);
    }
}

/// Serves until `shutdown` drains, then closes the listener and sends every client
/// a restart close frame. Connections are tracked by `shutdown`.
pub async fn serve(listener: TcpListener, sinks: Sinks, settings: Settings, shutdown: Shutdown) {
    let accepted_messages = counter!(crate::stats::grpc::MESSAGES, "call" => "websocket");
    let shared = Arc::new(Shared {
        settings,
        sinks,
        shutdown: shutdown.clone(),
        connections: AtomicUsize::new(0),
        buffered_bytes: AtomicUsize::new(0),
        connections_gauge: gauge!(CONNECTIONS),
        accepted_messages,
    });
    let probes = Quota::new(PROBES_MAX);
    while let Some((stream, _)) = accept::next(&shutdown, || listener.accept()).await {
        if let Some(slot) = Slot::try_acquire(&shared) {
            shutdown.spawn(serve_http(stream, slot));
            continue;
        }
        count_refusal("connections");
        if let Some(permit) = probes.acquire(()) {
            shutdown.spawn(serve_probe(stream, permit));
        }
    }
}

/// Serves the kubelet beyond the connection limit: a failed liveness probe would
/// restart a replica that is merely full. Any other request closes the connection.
async fn serve_probe(stream: TcpStream, _permit: Permit<()>) {
    let service = service_fn(async |request: Request<Incoming>| {
        if request::is_kubelet_probe(request.headers()) { Ok(Response::new(Body::empty())) } else { Err("not a probe") }
    });
    let served = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let _ = tokio::time::timeout(PROBE_TIMEOUT, served).await;
}

/// Serves HTTP until the connection ends or is upgraded.
async fn serve_http(stream: TcpStream, slot: Slot) {
    let _ = stream.set_nodelay(true);
    let shared = slot.shared.clone();
    let slot = Arc::new(slot);
    let service = service_fn(|mut request: Request<Incoming>| {
        let response = request::respond(&request, &shared.settings.owners.borrow());
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            let upgrade = hyper::upgrade::on(&mut request);
            let is_from_replica = request.uri().path() == crate::stats::forward::PATH;
            // The task is spawned before the upgrade completes, so that a drain waits for it.
            shared.shutdown.spawn(connection::serve(upgrade, is_from_replica, slot.clone()));
        }
        async move { Ok::<_, !>(response) }
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES_MAX);
    let connection = builder.serve_connection(TokioIo::new(stream), service).with_upgrades();
    accept::drive(connection, &shared.shutdown, http1::UpgradeableConnection::graceful_shutdown).await;
}
