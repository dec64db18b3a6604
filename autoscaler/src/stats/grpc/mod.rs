//! The tonic server of `zeroscale.v1.Stats`: `Report` for activators and `Push` for sidecars.
//!
//! A stat passes `connection` (limits), `calls` (authorization by [`Access`], rate limit), `codec`
//! (decoding, cached by `rows` and `names`) and `intake`.

mod access;
mod calls;
mod codec;
mod connection;
#[doc(hidden)]
pub mod intake;
pub(crate) mod names;
pub(crate) mod rows;

pub use crate::released::{Intake, serve, serve_with};
pub use access::Access;
use connection::Connection;
use futures::StreamExt;
use metrics::{Counter, Gauge, counter, gauge};
use names::Names;
use runtime::net::accept;
use runtime::quota::Quota;
use runtime::shutdown::Shutdown;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tower::ServiceBuilder;

/// Calls at a time on one connection.
const CALLS_MAX: u32 = 64;
const HEAD_BYTES_MAX: u32 = 16 << 10;
/// Interval and timeout of HTTP/2 pings on an idle connection.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// Streams that a connection may have reset for protocol errors; hyper's default.
const RESETS_MAX: usize = 1024;
/// The most connections of one reporter that the platform knows. They count towards
/// [`Limits::connections`] but are never rejected by it, so other peers cannot lock a reporter out.
const CONNECTIONS_PER_POD: usize = 4;

/// Accepted stats messages. The label `call` is `push`, `report` or `websocket`.
pub(crate) const MESSAGES: &str = "zeroscale_autoscaler_stat_messages_total";
/// Open connections on the gRPC stats port.
pub(crate) const CONNECTIONS: &str = "zeroscale_autoscaler_stat_connections";
/// The activators' open `Report` streams.
pub(crate) const STREAMS: &str = "zeroscale_autoscaler_stat_streams";

/// Bounds of what reporters may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Open connections, plus one per known pod, beyond which unknown peers are restricted. The next
    /// `streams` connections may only call `Report`, so that activators still get in; further ones are closed.
    pub connections: usize,
    /// `Report` streams of all connections; further ones are refused.
    pub streams: usize,
    /// Bytes of one message.
    pub message_bytes: usize,
    /// Messages a second on one connection, and as many at once.
    pub rate: u32,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { connections: 1000, streams: 200, message_bytes: 1 << 20, rate: 5000 }
    }
}

/// What all connections share.
struct Shared {
    intake: intake::Intake,
    access: Access,
    limits: Limits,
    connections: AtomicUsize,
    streams: AtomicUsize,
    gauges: Gauges,
    names: Names,
    shutdown: Shutdown,
}

struct Gauges {
    pushed: Counter,
    reported: Counter,
    connections: Gauge,
    streams: Gauge,
}

/// Counts a refusal.
pub(crate) fn refused(bound: &'static str) {
    counter!(crate::metrics::REFUSED, "bound" => bound).increment(1);
}

/// Serves until `shutdown` drains, then closes the listener and sends GOAWAY. `shutdown` tracks the
/// connections, and its second stage drops them.
pub async fn accept(listener: TcpListener, intake: intake::Intake, limits: Limits, access: Access, shutdown: Shutdown) {
    crate::metrics::register();
    let known_peers = Quota::new(CONNECTIONS_PER_POD);
    let gauges = Gauges {
        pushed: counter!(MESSAGES, "call" => "push"),
        reported: counter!(MESSAGES, "call" => "report"),
        connections: gauge!(CONNECTIONS),
        streams: gauge!(STREAMS),
    };
    let connections = AtomicUsize::new(0);
    let streams = AtomicUsize::new(0);
    let shared = Arc::new(Shared {
        intake,
        access,
        limits,
        connections,
        streams,
        gauges,
        names: Names::default(),
        shutdown: shutdown.clone(),
    });
    let (admitted, incoming) = mpsc::channel(1);
    shutdown.spawn(run_server(incoming));
    while let Some((stream, peer)) = accept::next(&shutdown, || listener.accept()).await {
        match Connection::admit(stream, peer.ip(), &shared, &known_peers) {
            Some(connection) => {
                if admitted.send(connection).await.is_err() {
                    return;
                }
            }
            None => refused("connections"),
        }
    }
}

/// Serves connections until `incoming` closes, then shuts them down gracefully.
async fn run_server(incoming: mpsc::Receiver<Connection>) {
    let service =
        ServiceBuilder::new().filter(calls::check_reserve).filter_async(calls::authorize).service_fn(calls::dispatch);
    let incoming = ReceiverStream::new(incoming).map(Ok::<_, Infallible>);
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

/// What is counted against a bound.
#[derive(Clone, Copy)]
enum Kind {
    Connection,
    Stream,
}

/// Counts one connection or stream until dropped.
struct Slot {
    shared: Arc<Shared>,
    kind: Kind,
}

impl Slot {
    /// Returns a slot and the number already in use.
    fn count(shared: &Arc<Shared>, kind: Kind) -> (Slot, usize) {
        let (count, gauge) = kind.of(shared);
        gauge.increment(1.0);
        (Slot { shared: shared.clone(), kind }, count.fetch_add(1, Ordering::Relaxed))
    }

    fn stream(shared: &Arc<Shared>) -> Option<Slot> {
        let (slot, before) = Slot::count(shared, Kind::Stream);
        (before < shared.limits.streams).then_some(slot)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let (count, gauge) = self.kind.of(&self.shared);
        count.fetch_sub(1, Ordering::Relaxed);
        gauge.decrement(1.0);
    }
}

impl Kind {
    fn of(self, shared: &Shared) -> (&AtomicUsize, &Gauge) {
        match self {
            Kind::Connection => (&shared.connections, &shared.gauges.connections),
            Kind::Stream => (&shared.streams, &shared.gauges.streams),
        }
    }
}
