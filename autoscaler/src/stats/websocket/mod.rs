//! The server of Knative's stat link: WebSockets on which activators and other replicas send stats.
//!
//! `request` handles probes and the upgrade, and `connection` reads the messages. Unlike in
//! Knative, connections, message size, message rate, buffered bytes and idle time all have
//! [`Limits`].

mod connection;
mod metered;
mod request;

use crate::stats::forward::Owners;
use crate::stats::grpc::refused;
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
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The head of a request must be complete this long after it began, as in Knative.
const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
const HEAD_BYTES_MAX: usize = 16 << 10;
/// Connections accepted beyond the limit for the kubelet's probes, and the timeout of each.
const PROBES_MAX: usize = 16;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Open connections on the WebSocket stats port, upgraded or not.
pub(crate) const CONNECTIONS: &str = "zeroscale_autoscaler_websockets";

/// Resource limits on the senders of stats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Open connections. Further ones are closed, unless they are the kubelet's probes.
    pub connections: usize,
    /// Bytes of one message; a longer one ends its connection with code 1009.
    /// Knative's activator reports all its revisions in one message; the default fits 150,000.
    pub message_bytes: usize,
    /// Bytes of incomplete messages across all connections. A connection that exceeds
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

#[derive(Clone)]
pub struct Settings {
    pub limits: Limits,
    /// Strict mode keeps a stat's timestamp even if it is in the future.
    pub compat: Compat,
    /// The owner of each bucket. A request for another replica's bucket is not upgraded.
    pub owners: watch::Receiver<Arc<Owners>>,
}

/// Where stats go.
#[derive(Clone)]
pub struct Sinks {
    /// Stats from activators and from Knative's autoscaler replicas.
    pub direct: StatSink,
    /// Stats forwarded by our other replicas; the same sink as `direct` if there are none.
    pub forwarded: StatSink,
}

struct Shared {
    settings: Settings,
    sinks: Sinks,
    shutdown: Shutdown,
    open: AtomicUsize,
    /// See [`Limits::bytes`].
    bytes: AtomicUsize,
    gauge: Gauge,
    messages: Counter,
}

/// Counts one connection until it is dropped.
struct Slot(Arc<Shared>);

impl Slot {
    fn take(shared: &Arc<Shared>) -> Option<Slot> {
        let before = shared.open.fetch_add(1, Ordering::Relaxed);
        shared.gauge.increment(1.0);
        // Dropping a rejected slot takes the count back.
        let slot = Slot(shared.clone());
        (before < shared.settings.limits.connections).then_some(slot)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
        self.0.gauge.decrement(1.0);
    }
}

/// Serves until `shutdown` drains, then closes the listener and sends every client
/// a restart close frame. Connections are tracked by `shutdown`.
pub async fn serve(listener: TcpListener, sinks: Sinks, settings: Settings, shutdown: Shutdown) {
    let messages = counter!(crate::stats::grpc::MESSAGES, "call" => "websocket");
    let shared = Arc::new(Shared {
        settings,
        sinks,
        shutdown: shutdown.clone(),
        open: AtomicUsize::new(0),
        bytes: AtomicUsize::new(0),
        gauge: gauge!(CONNECTIONS),
        messages,
    });
    let probes = Quota::new(PROBES_MAX);
    while let Some((stream, _)) = accept::next(&shutdown, || listener.accept()).await {
        if let Some(slot) = Slot::take(&shared) {
            shutdown.spawn(handshake(stream, slot));
            continue;
        }
        refused("connections");
        if let Some(permit) = probes.acquire(()) {
            shutdown.spawn(probe_only(stream, permit));
        }
    }
}

/// Serves the kubelet beyond the connection limit: a failed liveness probe would
/// restart a replica that is merely full. Any other request closes the connection.
async fn probe_only(stream: TcpStream, _permit: Permit<()>) {
    let service = service_fn(async |request: Request<Incoming>| {
        request::is_of_kubelet(request.headers()).then(|| Response::new(Body::empty())).ok_or("not a probe")
    });
    let served = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let _ = tokio::time::timeout(PROBE_TIMEOUT, served).await;
}

/// Serves HTTP until the connection ends or is upgraded.
async fn handshake(stream: TcpStream, slot: Slot) {
    let _ = stream.set_nodelay(true);
    let shared = slot.0.clone();
    let slot = Arc::new(slot);
    let service = service_fn(|mut request: Request<Incoming>| {
        let response = request::respond(&request, &shared.settings.owners.borrow());
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            let switched = hyper::upgrade::on(&mut request);
            // Spawned before the upgrade, so that the drain waits for it.
            let forwarded = request.uri().path() == crate::stats::forward::PATH;
            shared.shutdown.spawn(connection::serve(switched, forwarded, slot.clone()));
        }
        async move { Ok::<_, Infallible>(response) }
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES_MAX);
    let connection = builder.serve_connection(TokioIo::new(stream), service).with_upgrades();
    accept::drive(connection, &shared.shutdown, http1::UpgradeableConnection::graceful_shutdown).await;
}
