//! One accepted connection: what is known of it.

use crate::h1::{Doubt, Guess};
use crate::worker::Worker;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The client's side of a connection, as request tasks see it.
pub struct Caller {
    /// Address of the peer.
    pub peer: SocketAddr,
    /// The worker that serves the connection.
    pub worker: Worker,
    /// True when descriptors have run short: answer `fd_limit` and close.
    pub fds_scarce: bool,
    /// The connection is under TLS.
    pub tls: bool,
    local: Option<SocketAddr>,
    /// Those whose answers have not ended.
    requests: AtomicU32,
}

impl Caller {
    pub(crate) fn new(
        peer: SocketAddr,
        local: Option<SocketAddr>,
        worker: Worker,
        fds_scarce: bool,
        tls: bool,
    ) -> Caller {
        Caller { peer, worker, fds_scarce, tls, local, requests: AtomicU32::new(0) }
    }

    /// Somebody, on the current runtime.
    #[cfg(test)]
    pub(crate) fn anybody() -> Arc<Caller> {
        let worker = Worker::here(&crate::shutdown::Shutdown::new(), crate::fds::Budget::unlimited());
        Arc::new(Caller::new(SocketAddr::from(([127, 0, 0, 1], 1)), None, worker, false, false))
    }

    /// A request begins.
    pub(crate) fn begin(self: &Arc<Self>) -> Busy {
        self.requests.fetch_add(1, Ordering::Relaxed);
        Busy(self.clone())
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > 0
    }

    /// Address of the peer, without port, IPv4 where it is one.
    pub fn ip(&self) -> IpAddr {
        self.peer.ip().to_canonical()
    }

    /// Has the client gone? Of one on this machine the kernel knows; one
    /// elsewhere has to be asked.
    pub(crate) fn guess(&self, _: Doubt) -> Guess {
        self.local.map_or(Guess::Unknown, |local| self.worker.sockets().guess(self.peer, local))
    }
}

/// Counts a request until its answer has ended.
pub(crate) struct Busy(Arc<Caller>);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.requests.fetch_sub(1, Ordering::Relaxed);
    }
}
