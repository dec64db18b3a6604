//! The accept loop of the announcement and webhook ports.

use plumbing::admission::quota::Quota;
use std::net::IpAddr;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// Connections in all; further ones are closed at once.
const CONNECTIONS_MAX: usize = 1024;
/// Both ports serve short calls, so a fixed lifetime covers every way to stall.
const LIFETIME: Duration = Duration::from_secs(30);
const ACCEPT_PAUSE: Duration = Duration::from_millis(20);

/// Serves at most `per_peer` connections of each address.
pub(crate) async fn accept<F>(listener: TcpListener, per_peer: usize, serve: impl Fn(TcpStream, IpAddr) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let (all, peers) = (Quota::new(CONNECTIONS_MAX), Quota::new(per_peer));
    loop {
        let Ok((stream, peer)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let peer = peer.ip().to_canonical();
        let Some(permits) = all.acquire(()).zip(peers.acquire(peer)) else { continue };
        let _ = stream.set_nodelay(true);
        let connection = tokio::time::timeout(LIFETIME, serve(stream, peer));
        tokio::spawn(async move {
            let _ = connection.await;
            drop(permits);
        });
    }
}
