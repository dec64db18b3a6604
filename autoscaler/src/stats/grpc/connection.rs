//! Connection limits and timeouts, which tonic's server does not provide.
//!
//! A reporter whose address the platform knows has a small quota of its own. Other peers share the connection limit.
//! Beyond that limit lies a reserve of one connection per allowed stream. A connection from the reserve may only
//! call `Report`, so that activators still get in when sidecars have used up the limit.

use super::{Kind, Shared, Slot};
use crate::metrics::count_refusal;
use crate::stats::rate::RateLimiter;
use futures::FutureExt;
use futures::future::{BoxFuture, Fuse, FusedFuture};
use runtime::quota::{Permit, Quota};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;

/// Time allowed for a connection's first authorized call.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time allowed for a connection to close once the drain has begun.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Per-connection state, which tonic attaches to each request.
pub(super) struct Peer {
    pub(super) shared: Arc<Shared>,
    pub(super) address: IpAddr,
    pub(super) rate: RateLimiter,
    /// Whether the connection comes from the reserve for activators.
    pub(super) uses_reserve: bool,
    /// Cancelled by the first authorized call, which stops [`FIRST_CALL_TIMEOUT`].
    pub(super) authorized: CancellationToken,
}

/// An admitted socket. tonic offers no handle to close a connection, so I/O fails on expiry instead.
pub(super) struct Connection {
    stream: TcpStream,
    peer: Arc<Peer>,
    /// Resolves when the connection must be closed.
    expiry: Fuse<BoxFuture<'static, ()>>,
    _slot: Slot,
    /// The connection's share of a known reporter's quota.
    _permit: Option<Permit<IpAddr>>,
}

impl Connection {
    /// Admits a new connection, or returns `None` if it exceeds a limit.
    pub(super) fn admit(
        stream: TcpStream,
        address: IpAddr,
        shared: &Arc<Shared>,
        known_peers: &Quota<IpAddr>,
    ) -> Option<Connection> {
        let (slot, already_open) = Slot::acquire(shared, Kind::Connection);
        let mut permit = None;
        let mut uses_reserve = false;
        if shared.access.expects(address) {
            permit = Some(known_peers.acquire(address)?);
        } else if let Some(in_use) = reserve_in_use(shared, already_open) {
            let reserve_size = shared.limits.streams;
            if in_use >= reserve_size {
                return None;
            }
            uses_reserve = true;
        }
        let _ = stream.set_nodelay(true);
        let peer = Arc::new(Peer {
            shared: shared.clone(),
            address,
            rate: RateLimiter::new(shared.limits.rate),
            uses_reserve,
            authorized: CancellationToken::new(),
        });
        let expiry = expiry(peer.clone()).boxed().fuse();
        Some(Connection { stream, peer, expiry, _slot: slot, _permit: permit })
    }

    /// Returns the socket, or an error once the connection has expired.
    fn live_stream(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut TcpStream>> {
        if self.expiry.is_terminated() || self.expiry.poll_unpin(cx).is_ready() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(Pin::new(&mut self.stream))
    }
}

/// Returns how many of the `open` connections count against the activators' reserve, or `None` if a new connection
/// does not need the reserve. Each known pod raises the connection limit by one.
fn reserve_in_use(shared: &Shared, open: usize) -> Option<usize> {
    let beyond_configured_limit = open.checked_sub(shared.limits.connections)?;
    beyond_configured_limit.checked_sub(shared.intake.pod_count())
}

/// Resolves if the peer makes no authorized call in time, or when the drain has run out of time.
async fn expiry(peer: Arc<Peer>) {
    let shutdown = &peer.shared.shutdown;
    tokio::select! {
        Err(_) = timeout(FIRST_CALL_TIMEOUT, peer.authorized.cancelled()) => count_refusal("silence"),
        () = shutdown.draining() => {
            let _ = timeout(DRAIN_TIMEOUT, shutdown.stopping()).await;
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = Arc<Peer>;

    fn connect_info(&self) -> Arc<Peer> {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.live_stream(cx)?.poll_read(cx, out)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.live_stream(cx)?.poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
