//! The accept loop and the drain of every listener that is off the request path.

use crate::host_limit::HostLimit;
use crate::quota::Quota;
use crate::shutdown::Shutdown;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// Backoff after a failed accept, which usually means that file descriptors ran out.
const BACKOFF: Duration = Duration::from_millis(20);

/// The limits of one listener. A connection beyond them is closed at once.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Open connections in all.
    pub connections: usize,
    /// Open connections of one IP address.
    pub per_peer: usize,
    /// A connection is dropped at this age. [`Duration::MAX`] for never.
    pub lifetime: Duration,
}

/// Runs `connection` for each one within `limits`, as a task of `shutdown`. Closes the listener
/// when `shutdown` drains.
pub async fn serve<F>(
    listener: TcpListener,
    limits: Limits,
    shutdown: &Shutdown,
    connection: impl Fn(TcpStream, SocketAddr) -> F,
) where
    F: Future + Send + 'static,
{
    // Each open connection holds a clone of `open`.
    let open = Arc::new(());
    let peers = Quota::new(limits.per_peer);
    while let Some((stream, peer)) = next(shutdown, || listener.accept()).await {
        if Arc::strong_count(&open) <= limits.connections
            && let Some(permit) = peers.acquire(peer.ip())
        {
            let _ = stream.set_nodelay(true);
            let permits = (open.clone(), permit);
            let served = connection(stream, peer);
            shutdown.spawn(async move {
                let _ = tokio::time::timeout(limits.lifetime, served).await;
                drop(permits);
            });
        }
    }
}

/// The next connection, or `None` once `shutdown` drains. For a listener with its own rule of admission.
pub async fn next<T, F: Future<Output = io::Result<T>>>(shutdown: &Shutdown, accept: impl Fn() -> F) -> Option<T> {
    loop {
        match tokio::select! { accepted = accept() => accepted, () = shutdown.draining() => return None } {
            Ok(accepted) => return Some(accepted),
            Err(error) if let Some(limit) = HostLimit::of(&error) => limit.report(),
            Err(error) => tracing::debug!(%error, "accepting a connection failed"),
        }
        tokio::time::sleep(BACKOFF).await;
    }
}

/// Drives one of hyper's connections. Calls `close` when `shutdown` drains, and returns `None`
/// if the connection is still open when it stops.
pub async fn drive<C: Future>(connection: C, shutdown: &Shutdown, close: fn(Pin<&mut C>)) -> Option<C::Output> {
    let mut connection = pin!(connection);
    tokio::select! {
        ended = &mut connection => return Some(ended),
        () = shutdown.draining() => close(connection.as_mut()),
    }
    tokio::select! {
        ended = connection => Some(ended),
        () = shutdown.stopping() => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpSocket;

    #[tokio::test]
    async fn a_peer_at_its_limit_leaves_room_for_others_until_its_lifetime_ends() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let limits = Limits { connections: 3, per_peer: 1, lifetime: Duration::from_secs(3600) };
        let greet = |mut stream: TcpStream, _| async move {
            stream.write_u8(1).await.unwrap();
            std::future::pending::<()>().await;
        };
        tokio::spawn(async move { serve(listener, limits, &Shutdown::new(), greet).await });
        let served = async |host: u8| {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, host], 0).into()).unwrap();
            let mut stream = socket.connect(address).await.unwrap();
            stream.read_u8().await.ok().map(|_| stream)
        };
        let mut first = served(1).await.unwrap();
        assert!(served(1).await.is_none());
        assert!(served(2).await.is_some());
        tokio::time::pause();
        tokio::time::advance(limits.lifetime).await;
        tokio::time::resume();
        assert!(first.read_u8().await.is_err());
        assert!(served(1).await.is_some());
    }
}
