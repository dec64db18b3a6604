//! The tonic server of `zeroscale.v1.Stats`: `Report` for activators and `Push` for sidecars.
//!
//! `connection` admits a connection within the [`Limits`]. `calls` authorizes each call by its [`Access`] and
//! limits the message rate. `codec` decodes a message, with the caches in `rows` and `names`. `intake` delivers the
//! stats to the scaler.

mod access;
mod calls;
mod codec;
mod connection;
pub mod intake;
pub(crate) mod names;
pub(crate) mod rows;

pub use access::Access;

use crate::metrics::count_refusal;
use connection::Connection;
use futures::StreamExt;
use metrics::{Counter, Gauge, counter, gauge};
use names::Names;
use runtime::net::accept;
use runtime::quota::Quota;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tower::ServiceBuilder;

/// The most concurrent calls on one connection.
const CALLS_MAX: u32 = 64;
const HEAD_BYTES_MAX: u32 = 16 << 10;
/// Interval and timeout of HTTP/2 pings on an idle connection.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// The most streams of one connection that are reset for protocol errors before the connection is closed. This is
/// hyper's default.
const RESETS_MAX: usize = 1024;
/// The most connections from one reporter whose address the platform knows. These connections count towards
/// [`Limits::connections`], but that limit never rejects them, so other peers cannot lock the reporter out.
const CONNECTIONS_PER_KNOWN_PEER: usize = 4;

/// Accepted stats messages. The label `call` is `push`, `report` or `websocket`.
pub(crate) const MESSAGES: &str = "zeroscale_autoscaler_stat_messages_total";
/// Open connections on the gRPC stats port.
pub(crate) const CONNECTIONS: &str = "zeroscale_autoscaler_stat_connections";
/// The activators' open `Report` streams.
pub(crate) const STREAMS: &str = "zeroscale_autoscaler_stat_streams";

/// Resource limits on the reporters of stats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The limit on open connections, which each known pod raises by one. Beyond the limit, unknown peers may open
    /// `streams` more connections that can only call `Report`, so that activators still get in. Further connections
    /// are closed.
    pub connections: usize,
    /// The most `Report` streams across all connections. Further streams are refused.
    pub streams: usize,
    /// The size limit of one message, in bytes.
    pub message_bytes: usize,
    /// The most messages per second on one connection, which is also the burst size.
    pub rate: u32,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { connections: 1000, streams: 200, message_bytes: 1 << 20, rate: 5000 }
    }
}

/// The state that all connections share.
struct Shared {
    intake: intake::Intake,
    access: Access,
    limits: Limits,
    messages: MessageCounters,
    connections: OpenCount,
    streams: OpenCount,
    names: Names,
    shutdown: Shutdown,
}

/// The counters of accepted messages, by call.
struct MessageCounters {
    pushed: Counter,
    reported: Counter,
}

/// Serves stats until `shutdown` drains, then closes the listener and sends GOAWAY. `shutdown` tracks the
/// connections, which are dropped when it stops.
pub async fn accept(listener: TcpListener, intake: intake::Intake, limits: Limits, access: Access, shutdown: Shutdown) {
    crate::metrics::register();
    let known_peers = Quota::new(CONNECTIONS_PER_KNOWN_PEER);
    let shared = Arc::new(Shared {
        intake,
        access,
        limits,
        messages: MessageCounters {
            pushed: counter!(MESSAGES, "call" => "push"),
            reported: counter!(MESSAGES, "call" => "report"),
        },
        connections: OpenCount { count: AtomicUsize::new(0), gauge: gauge!(CONNECTIONS) },
        streams: OpenCount { count: AtomicUsize::new(0), gauge: gauge!(STREAMS) },
        names: Names::default(),
        shutdown: shutdown.clone(),
    });
    let (admitted, incoming) = mpsc::channel(1);
    shutdown.spawn(run_server(incoming));
    while let Some((stream, peer)) = accept::next(&shutdown, || listener.accept()).await {
        let Some(connection) = Connection::admit(stream, peer.ip(), &shared, &known_peers) else {
            count_refusal("connections");
            continue;
        };
        if admitted.send(connection).await.is_err() {
            return;
        }
    }
}

/// Serves connections until `incoming` closes, then shuts them down gracefully.
async fn run_server(incoming: mpsc::Receiver<Connection>) {
    let service =
        ServiceBuilder::new().filter(calls::check_reserve).filter_async(calls::authorize).service_fn(calls::dispatch);
    let incoming = ReceiverStream::new(incoming).map(Ok::<_, !>);
    let server = Server::builder()
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .max_concurrent_streams(CALLS_MAX)
        .http2_max_header_list_size(HEAD_BYTES_MAX)
        .http2_max_local_error_reset_streams(Some(RESETS_MAX));
    // tonic drains its connections only if it is given a signal, even one that never fires.
    if let Err(error) = server.serve_with_incoming_shutdown(service, incoming, std::future::pending()).await {
        tracing::error!(%error, "the stats server failed");
    }
}

/// The number of open connections or streams, with the gauge that exports it.
struct OpenCount {
    count: AtomicUsize,
    gauge: Gauge,
}

/// The resource that a [`Slot`] counts.
#[derive(Clone, Copy)]
enum Kind {
    Connection,
    Stream,
}

impl Shared {
    fn open_count(&self, kind: Kind) -> &OpenCount {
        match kind {
            Kind::Connection => &self.connections,
            Kind::Stream => &self.streams,
        }
    }
}

/// Counts one connection or stream until dropped.
struct Slot {
    shared: Arc<Shared>,
    kind: Kind,
}

impl Slot {
    /// Takes a slot without checking any limit. Also returns how many slots of this kind were already in use.
    fn acquire(shared: &Arc<Shared>, kind: Kind) -> (Slot, usize) {
        let open = shared.open_count(kind);
        open.gauge.increment(1.0);
        let already_open = open.count.fetch_add(1, Ordering::Relaxed);
        (Slot { shared: shared.clone(), kind }, already_open)
    }

    /// Takes a slot for a stream, or returns `None` if the stream limit is reached.
    fn try_for_stream(shared: &Arc<Shared>) -> Option<Slot> {
        let (slot, already_open) = Slot::acquire(shared, Kind::Stream);
        if already_open < shared.limits.streams { Some(slot) } else { None }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let open = self.shared.open_count(self.kind);
        open.count.fetch_sub(1, Ordering::Relaxed);
        open.gauge.decrement(1.0);
    }
}
