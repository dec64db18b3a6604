//! Stats over gRPC: `zeroscale.v1.Stats`, from activators (`Report`, a stream)
//! and sidecars (`Push`, one by one). tonic does the messages, the
//! connections are ours, since they are bounded.
//!
//! | job | module |
//! | --- | --- |
//! | who may report | [`Access`] |
//! | the two calls | `calls` |
//! | from bytes to stats | `codec` |
//! | what a stream reports again and again | `rows` |
//! | names, kept once | `names` |
//! | where stats go | [`Intake`] |

mod access;
mod calls;
mod codec;
mod intake;
pub(crate) mod names;
pub(crate) mod rows;

use crate::rate::Rate;
pub use access::Access;
use calls::Caller;
pub use intake::Intake;

use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use metrics::{Counter, Gauge, counter, gauge};
use names::Names;
use plumbing::quota::{Permit, Quota};
use plumbing::shutdown::Shutdown;
use proto::report::REPORT;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

/// Calls at a time on one connection.
const CALLS_MAX: u32 = 64;
/// Largest head of a call, in bytes.
const HEAD_BYTES_MAX: u32 = 16 << 10;
/// How often a silent connection is asked for a sign of life, and how long
/// that may take.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// Connections of one reporter that the platform knows. They are outside
/// [`Limits::connections`], so that no reporter can lock out another.
const CONNECTIONS_PER_POD: usize = 4;
/// How long a connection may take to make its first accepted call, and to end
/// after the close has begun.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long to wait before accepting again when that failed.
const ACCEPT_PAUSE: Duration = Duration::from_millis(20);

/// Messages that were taken, by call.
pub(crate) const MESSAGES: &str = "zeroscale_autoscaler_stat_messages_total";
/// Messages and connections that were not, by bound.
pub(crate) const REFUSED: &str = "zeroscale_autoscaler_stat_refusals_total";
/// Connections of reporters.
pub(crate) const CONNECTIONS: &str = "zeroscale_autoscaler_stat_connections";
/// `Report` streams.
pub(crate) const STREAMS: &str = "zeroscale_autoscaler_stat_streams";

/// Bounds of what reporters may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Connections, plus one for each known pod. Beyond them as many again as
    /// `streams` are kept for `Report` alone; further ones are closed at once.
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
    intake: Intake,
    access: Access,
    limits: Limits,
    connections: AtomicUsize,
    streams: AtomicUsize,
    gauges: Gauges,
    names: Names,
}

struct Gauges {
    pushed: Counter,
    reported: Counter,
    connections: Gauge,
    streams: Gauge,
}

/// Counts a refusal.
pub(crate) fn refused(bound: &'static str) {
    counter!(REFUSED, "bound" => bound).increment(1);
}

/// Takes stats until `shutdown` drains, then closes the listener and says
/// goodbye to who is connected. Connections are tracked by `shutdown`, and
/// dropped at its second stage.
pub async fn serve(listener: TcpListener, into: impl Into<Intake>, limits: Limits, shutdown: Shutdown) {
    serve_with(listener, into.into(), limits, Access::Open, shutdown).await;
}

/// Like [`serve`], for the callers that `access` admits.
pub async fn serve_with(listener: TcpListener, intake: Intake, limits: Limits, access: Access, shutdown: Shutdown) {
    crate::metrics::register();
    let known_peers = Quota::new(CONNECTIONS_PER_POD);
    let gauges = Gauges {
        pushed: counter!(MESSAGES, "call" => "push"),
        reported: counter!(MESSAGES, "call" => "report"),
        connections: gauge!(CONNECTIONS),
        streams: gauge!(STREAMS),
    };
    let (connections, streams) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let shared = Arc::new(Shared { intake, access, limits, connections, streams, gauges, names: Names::default() });
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = shutdown.draining() => return,
        };
        match accepted {
            Ok((stream, peer)) => match Admitted::new(&shared, &known_peers, peer.ip()) {
                Some(admitted) => shutdown.spawn(connection(stream, admitted, shutdown.clone())),
                None => refused("connections"),
            },
            Err(error) => {
                tracing::debug!(%error, "accepting a reporter's connection failed");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn connection(stream: TcpStream, admitted: Admitted, shutdown: Shutdown) {
    let _ = stream.set_nodelay(true);
    let (shared, streams_only) = (admitted.place.shared.clone(), admitted.streams_only);
    let called = CancellationToken::new();
    let rate = Arc::new(Rate::new(shared.limits.rate));
    let service = service_fn(|request: Request<Incoming>| {
        let (shared, rate, shutdown, called) = (shared.clone(), rate.clone(), shutdown.clone(), called.clone());
        async move {
            let is_stream = request.uri().path() == REPORT;
            if streams_only && !is_stream {
                refused("connections");
                return Err("the remaining connections are kept for activators");
            }
            Ok(match shared.access.authorize(request.headers(), is_stream).await {
                Ok(scope) => {
                    called.cancel();
                    Caller { shared, rate, shutdown, scope }.answer(request).await
                }
                Err(status) => status.into_http(),
            })
        }
    });
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(PATIENCE)
        .max_concurrent_streams(CALLS_MAX)
        .max_header_list_size(HEAD_BYTES_MAX);
    let mut served = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let ended = tokio::select! {
        ended = &mut served => ended,
        Err(_) = tokio::time::timeout(PATIENCE, called.cancelled()) => return refused("silence"),
        () = shutdown.draining() => {
            served.as_mut().graceful_shutdown();
            tokio::select! {
                ended = tokio::time::timeout(PATIENCE, served) => ended.unwrap_or(Ok(())),
                () = shutdown.stopping() => Ok(()),
            }
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a reporter's connection ended with an error");
    }
}

/// A connection that is within its bound.
struct Admitted {
    place: Place,
    /// It is one of those kept for activators.
    streams_only: bool,
    _peer: Option<Permit<IpAddr>>,
}

impl Admitted {
    fn new(shared: &Arc<Shared>, known_peers: &Quota<IpAddr>, peer: IpAddr) -> Option<Admitted> {
        let (place, open) = Place::count(shared, Kind::Connection);
        if shared.access.expects(peer) {
            return Some(Admitted { place, streams_only: false, _peer: Some(known_peers.acquire(peer)?) });
        }
        let beyond =
            open.checked_sub(shared.limits.connections).and_then(|over| over.checked_sub(shared.intake.pod_count()));
        let admitted = Admitted { place, streams_only: beyond.is_some(), _peer: None };
        beyond.is_none_or(|beyond| beyond < shared.limits.streams).then_some(admitted)
    }
}

/// What is counted against a bound.
#[derive(Clone, Copy)]
enum Kind {
    Connection,
    Stream,
}

/// A place among so many; given up when it is dropped.
struct Place {
    shared: Arc<Shared>,
    kind: Kind,
}

impl Place {
    /// A place, and how many were taken before it.
    fn count(shared: &Arc<Shared>, kind: Kind) -> (Place, usize) {
        let (count, gauge) = kind.of(shared);
        gauge.increment(1.0);
        (Place { shared: shared.clone(), kind }, count.fetch_add(1, Ordering::Relaxed))
    }

    fn stream(shared: &Arc<Shared>) -> Option<Place> {
        let (place, before) = Place::count(shared, Kind::Stream);
        (before < shared.limits.streams).then_some(place)
    }
}

impl Drop for Place {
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
