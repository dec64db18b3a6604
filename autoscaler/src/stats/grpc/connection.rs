//! Connection limits and timeouts, which tonic's server does not provide.

use super::{Kind, Shared, Slot, refused};
use crate::stats::rate::Rate;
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
    pub(super) rate: Rate,
    /// Whether the connection comes from the reserve for activators.
    pub(super) streams_only: bool,
    /// Triggered by the first authorized call.
    pub(super) authorized: CancellationToken,
}

/// An admitted socket. tonic offers no handle to close a connection, so I/O fails on expiry instead.
pub(super) struct Connection {
    stream: TcpStream,
    peer: Arc<Peer>,
    expiry: Fuse<BoxFuture<'static, ()>>,
    _slot: Slot,
    _known_peer: Option<Permit<IpAddr>>,
}

impl Connection {
    /// Returns `None` if the connection exceeds a limit.
    pub(super) fn admit(
        stream: TcpStream,
        address: IpAddr,
        shared: &Arc<Shared>,
        known_peers: &Quota<IpAddr>,
    ) -> Option<Connection> {
        let (slot, open) = Slot::count(shared, Kind::Connection);
        let (known_peer, excess) = if shared.access.expects(address) {
            (Some(known_peers.acquire(address)?), None)
        } else {
            let excess = open.checked_sub(shared.limits.connections);
            (None, excess.and_then(|excess| excess.checked_sub(shared.intake.pod_count())))
        };
        if excess.is_some_and(|excess| excess >= shared.limits.streams) {
            return None;
        }
        let _ = stream.set_nodelay(true);
        let peer = Arc::new(Peer {
            shared: shared.clone(),
            address,
            rate: Rate::new(shared.limits.rate),
            streams_only: excess.is_some(),
            authorized: CancellationToken::new(),
        });
        let expiry = expiry(peer.clone()).boxed().fuse();
        Some(Connection { stream, peer, expiry, _slot: slot, _known_peer: known_peer })
    }

    fn stream(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut TcpStream>> {
        if self.expiry.is_terminated() || self.expiry.poll_unpin(cx).is_ready() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(Pin::new(&mut self.stream))
    }
}

async fn expiry(peer: Arc<Peer>) {
    let shutdown = &peer.shared.shutdown;
    tokio::select! {
        Err(_) = timeout(FIRST_CALL_TIMEOUT, peer.authorized.cancelled()) => refused("silence"),
        () = shutdown.draining() => timeout(DRAIN_TIMEOUT, shutdown.stopping()).await.unwrap_or(()),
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
        self.stream(cx)?.poll_read(cx, out)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream(cx)?.poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
