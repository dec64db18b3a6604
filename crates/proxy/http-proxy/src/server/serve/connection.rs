//! The task of one connection, which runs its phases and follows its port's drain.

use super::dismissal::Dismissals;
use super::idle::{IdleTimer, UNUSED_MAX};
use super::requests::{Part, Requests};
use super::stage::Stage;
use super::{PortService, Settings};
use crate::admission::memory;
use crate::message::trust::Ranges;
use crate::net::tls::Acceptor;
use crate::net::{proxy_protocol, socket};
use crate::protocol::h1;
use crate::scheduling::waker_set::{Registration, WakerSet};
use crate::server::downstream::Downstream;
use crate::server::worker::Workers;
use runtime::host_limit::HostLimit;
use runtime::net::fds::Room;
use runtime::shutdown::Shutdown;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::sleep;

/// What the connections of a port have in common.
pub(super) struct Served<S> {
    pub(super) inherits_nodelay: bool,
    /// The listener's address, unless it is a wildcard.
    pub(super) local: Option<SocketAddr>,
    pub(super) tls: Option<Acceptor>,
    pub(super) linger: Duration,
    /// The same when the port closes, for a client on another machine.
    pub(super) remote_linger: Duration,
    pub(super) idle_timeout: Option<Duration>,
    /// See [`h1::ConnectionOptions::idle_seconds`].
    pub(super) idle_seconds: Option<u32>,
    pub(super) client_timeouts: [u32; 2],
    pub(super) load_balancers: Ranges,
    pub(super) settings: Settings,
    pub(super) http1: h1::Settings,
    pub(super) shutdown: Shutdown,
    pub(super) service: S,
    /// Fired when the drain is announced, or else when it starts, and woken at each dismissal. Smaller per connection
    /// than awaiting `shutdown`.
    pub(super) drain_start: WakerSet,
    pub(super) dismissals: Dismissals,
}

impl<S: PortService> Served<S> {
    pub(super) fn memory_room(&self) -> Room {
        if self.service.charges_connections() { memory::Connection::room() } else { Room::Free }
    }
}

/// Hands an accepted connection to a worker.
pub(super) fn dispatch<S: PortService>(socket: OwnedFd, peer: SocketAddr, workers: &Workers, served: &Arc<Served<S>>) {
    let worker = workers.least_busy();
    let stream = std::net::TcpStream::from(socket);
    if !served.inherits_nodelay {
        let _ = stream.set_nodelay(true);
    }
    let fds_scarce = worker.fds().room() != Room::Free;
    if fds_scarce {
        HostLimit::Descriptors.report();
    }
    // The local address serves only to look up a client on this machine.
    let is_local = peer.ip().to_canonical().is_loopback() || served.local.is_some_and(|own| own.ip() == peer.ip());
    let local = if is_local { served.local.or_else(|| stream.local_addr().ok()) } else { None };
    let downstream = Downstream::new(peer, local, worker.clone(), fds_scarce, served.tls.is_some());
    downstream.set_timeouts(served.client_timeouts);
    if served.load_balancers.contains(peer.ip()) {
        worker.spawn(served.shutdown.track(proxied_connection(stream, downstream, served.clone())));
    } else {
        worker.spawn(served.shutdown.track(connection(stream, Arc::new(downstream), served.clone())));
    }
}

/// Reads the PROXY protocol header, then serves the connection as its client's.
async fn proxied_connection<S: PortService>(
    stream: std::net::TcpStream,
    mut downstream: Downstream,
    port: Arc<Served<S>>,
) {
    let header = async {
        let _fd = downstream.worker.fds().take(1);
        let _memory = port.service.charges_connections().then(|| memory::Connection::new(false));
        let mut stream = TcpStream::from_std(stream)?;
        // A balancer may send the header only with its client's first bytes.
        if !socket::await_input(&stream, unused(&port)).await {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let client =
            tokio::time::timeout(port.settings.head_timeout, proxy_protocol::read_client(&mut stream)).await??;
        io::Result::Ok((stream.into_std()?, client))
    };
    match Box::pin(header).await {
        Ok((stream, client)) => {
            if let Some(client) = client {
                downstream.peer = client.address;
                downstream.had_tls_at_balancer = client.used_tls;
            }
            connection(stream, Arc::new(downstream), port).await;
        }
        Err(error) => tracing::debug!(peer = %downstream.peer, %error, "invalid PROXY protocol header"),
    }
}

/// Completes when a connection that has sent nothing is to be closed.
async fn unused<S>(port: &Served<S>) {
    let timeout = port.idle_timeout.map_or(port.settings.head_timeout, |timeout| timeout.min(UNUSED_MAX));
    let drained = async {
        port.shutdown.draining().await;
        sleep(port.linger).await;
    };
    tokio::select! {
        () = sleep(timeout) => {}
        () = drained => {}
    }
}

/// Serves one connection. Not `async fn`, which would store its arguments twice.
fn connection<S: PortService>(
    stream: std::net::TcpStream,
    downstream: Arc<Downstream>,
    port: Arc<Served<S>>,
) -> impl Future<Output = ()> + Send {
    let fd = downstream.worker.fds().take(1);
    // Counted before the task runs, or a burst of connections would all go to one worker.
    let count = downstream.worker.count_connection();
    let memory = port.service.charges_connections().then(|| memory::Connection::new(downstream.tls));
    async move {
        let _guards = (&fd, &count, &memory);
        let is_surplus = port.memory_room() != Room::Free;
        if is_surplus {
            downstream.retire();
        }
        let requests = Requests { port: &port, downstream: &downstream, is_surplus };
        let idle = port.idle_timeout.map(|timeout| Box::new(IdleTimer::new(timeout)));
        let registration = Registration::new(&port.drain_start);
        let mut ending = Ending { registration, dismissals: port.dismissals.count(), idle, stages: None };
        let mut part: Part<'_> = Box::pin(requests.http1(stream));
        std::future::poll_fn(|cx| {
            if ending.poll_stages(&requests, cx).is_ready() {
                return Poll::Ready(());
            }
            while let Poll::Ready(next) = part.as_mut().poll(cx) {
                match requests.part(next) {
                    Some(next) => part = next,
                    None => return Poll::Ready(()),
                }
            }
            ending.poll_idle(&requests, cx);
            Poll::Pending
        })
        .await;
    }
}

/// Advances a connection's stage, on shutdown, at a dismissal and at the idle timeout.
struct Ending<'c> {
    registration: Registration<&'c WakerSet>,
    /// How many of the port's dismissals this connection has seen or come after.
    dismissals: u32,
    idle: Option<Box<IdleTimer>>,
    /// Set once the port's drain is announced. Completes when the shutdown stops connections.
    stages: Option<Pin<Box<dyn Future<Output = ()> + Send + 'c>>>,
}

impl<'c> Ending<'c> {
    /// Ready when the connection must be dropped.
    fn poll_stages<S: PortService>(&mut self, requests: &Requests<'c, S>, cx: &mut Context<'_>) -> Poll<()> {
        let Requests { port, downstream, .. } = *requests;
        let awaits_drain = self.registration.waits(cx.waker());
        let dismissals = port.dismissals.count();
        if self.dismissals != dismissals && !downstream.is_of_activator() {
            self.dismissals = dismissals;
            downstream.stage.advance(port.dismissals.stage());
        }
        // Polling the shutdown takes a lock, so wait until the drain is announced.
        if awaits_drain {
            return Poll::Pending;
        }
        let stages = async move {
            downstream.stage.advance(Stage::Announced);
            port.shutdown.draining().await;
            downstream.stage.advance(Stage::PortClosed);
            port.shutdown.stopping().await;
        };
        self.stages.get_or_insert_with(|| Box::pin(stages)).as_mut().poll(cx)
    }

    fn poll_idle<S>(&mut self, requests: &Requests<'_, S>, cx: &mut Context<'_>) {
        if self.idle.take_if(|idle| idle.poll(requests.downstream, cx).is_ready()).is_some() {
            // This connection alone drains, so that a request already on its way is served.
            requests.downstream.retire();
            cx.waker().wake_by_ref();
        }
    }
}
