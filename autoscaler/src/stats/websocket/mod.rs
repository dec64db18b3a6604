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
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use metrics::{Counter, Gauge, counter, gauge};
use plumbing::admission::quota::{Permit, Quota};
use plumbing::body::Body;
use plumbing::internal::accept;
use plumbing::runtime::shutdown::Shutdown;
use plumbing::telemetry::stats::StatSink;
use policy::compat::Compat;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The head of a request must be complete this long after it began, as in Knative.
const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
/// Largest head, in bytes.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// Connections beyond the limit that may be probes, and how long each may take.
const PROBES_MAX: usize = 16;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Connections that are open, websockets or not yet.
pub(crate) const CONNECTIONS: &str = "zeroscale_autoscaler_websockets";

/// Bounds of what senders may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Connections; further ones are closed, unless they are the kubelet's probes.
    pub connections: usize,
    /// Bytes of one message; a longer one ends its connection with code 1009.
    /// An activator of Knative tells of all its revisions in one: this
    /// is room for 150,000.
    pub message_bytes: usize,
    /// Bytes of messages that are not whole yet, of all connections together;
    /// whoever goes beyond is closed with code 1013.
    pub bytes: usize,
    /// Messages a second on one connection, and as many at once; beyond, it is
    /// read more slowly.
    pub rate: u32,
    /// A connection on which nothing has come for so long is closed; senders
    /// ping every 3 s.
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

/// What is served, and for whom.
#[derive(Clone)]
pub struct Settings {
    /// The bounds.
    pub limits: Limits,
    /// Strict: a stat from the future is recorded where it says.
    pub compat: Compat,
    /// Who owns which bucket: requests for the bucket of another replica are
    /// not switched.
    pub owners: watch::Receiver<Arc<Owners>>,
}

/// Where stats go.
#[derive(Clone)]
pub struct Sinks {
    /// Of activators, and of other replicas that are not ours.
    pub direct: StatSink,
    /// Of replicas of ours; the same where there are none.
    pub forwarded: StatSink,
}

/// What all connections share.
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

/// Serves until `shutdown` drains, then closes the listener, and tells every
/// client to come back. Connections are tracked by `shutdown`.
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
