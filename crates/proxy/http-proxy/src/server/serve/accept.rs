//! A port's accept loop, and the close of its listener.

use super::connection::{Served, dispatch};
use super::dismissal::Dismissals;
use super::{Port, PortService, Settings};
use crate::net::socket;
use crate::net::syn_filter::{self, SynFilter};
use crate::protocol::h1;
use crate::scheduling::waker_set::{FireOnDrop, WakerSet};
use crate::scheduling::when_woken::when_woken;
use crate::server::worker::Workers;
use runtime::host_limit::HostLimit;
use runtime::net::fds::Room;
use runtime::net::keepalive;
use runtime::shutdown::Shutdown;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::SocketFlags;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// The pause before accepting again when descriptors or memory have run out.
const FULL_PAUSE: Duration = Duration::from_millis(20);

/// Connections accepted from the backlog once the drain has begun.
const BACKLOG_MAX: usize = 4096;

/// How long handshakes in progress have to finish, which is one round trip.
const HANDSHAKE_MAX: Duration = Duration::from_millis(500);

pub(super) async fn run<S: PortService>(
    port: Port,
    workers: Workers,
    settings: Settings,
    shutdown: Shutdown,
    service: S,
) {
    let Port { listener, tls, linger, drain_rules, dismissals, idle_timeout, load_balancers } = port;
    keepalive::on_listener(&listener);
    socket::limit_unsent(&listener);
    let http1 = h1::Settings { head_timeout: settings.head_timeout, head_bytes_max: settings.head_bytes_max };
    let listener = match listener.into_std().and_then(watched) {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(%error, "a listener cannot be watched"),
    };
    let served = Arc::new(Served {
        inherits_nodelay: rustix::net::sockopt::tcp_nodelay(&listener).unwrap_or(false),
        local: listener.get_ref().local_addr().ok().filter(|local| !local.ip().is_unspecified()),
        tls,
        linger,
        remote_linger: drain_rules.as_ref().map_or(linger, |rules| rules.remote_linger.max(linger)),
        idle_timeout,
        idle_seconds: idle_timeout.map(advertised_seconds),
        client_timeouts: service.client_timeouts().millis(),
        load_balancers,
        settings,
        http1,
        shutdown,
        service,
        drain_start: WakerSet::default(),
        dismissals: Dismissals::default(),
    });
    let _fd = workers.fds().take(1);
    syn_filter::remove(listener.get_ref());
    let _drain_start = FireOnDrop(&served.drain_start);
    let drained = when_woken(async {
        let announcing = async {
            if let Some(rules) = &drain_rules {
                rules.announced.cancelled().await;
                served.drain_start.fire();
            }
            pending().await
        };
        let dismissing = async {
            if let Some(mut dismissals) = dismissals {
                while dismissals.changed().await.is_ok() {
                    served.dismissals.add(*dismissals.borrow_and_update());
                    served.drain_start.wake_all();
                }
            }
            pending().await
        };
        tokio::select! {
            () = served.shutdown.draining() => served.drain_start.fire(),
            () = announcing => {}
            () = dismissing => {}
        }
    });
    let has_remote_clients = accept_until(pin!(drained), &listener, &workers, &served).await;
    // A handshake on loopback has finished when the client's `connect` returns.
    let finishes_handshakes = has_remote_clients && drain_rules.as_ref().is_some_and(|rules| rules.finishes_handshakes);
    let filter = finishes_handshakes.then(|| SynFilter::attach(listener.get_ref())).flatten();
    if filter.is_some() {
        let finished = tokio::time::timeout(HANDSHAKE_MAX, served.shutdown.stopping());
        accept_until(pin!(async { _ = finished.await }), &listener, &workers, &served).await;
    }
    // Closing the listener would reset the connections in its backlog.
    for _ in (0..BACKLOG_MAX).take_while(|_| !is_full(&workers, &served)) {
        match accept(listener.get_ref()) {
            Ok((stream, peer)) => dispatch(stream, peer, &workers, &served),
            Err(error) if is_of_one_connection(&error) => {}
            Err(_) => break,
        }
    }
}

/// Accepts connections until `end` completes. Returns whether one of them came from another machine.
async fn accept_until<S: PortService>(
    mut end: Pin<&mut (dyn Future<Output = ()> + Send)>,
    listener: &AsyncFd<std::net::TcpListener>,
    workers: &Workers,
    served: &Arc<Served<S>>,
) -> bool {
    let mut has_remote_clients = false;
    // Whether the runtime's readiness is left over from the previous connection.
    let mut is_stale = false;
    loop {
        if is_full(workers, served) {
            tokio::select! {
                () = tokio::time::sleep(FULL_PAUSE) => continue,
                () = &mut end => return has_remote_clients,
            }
        }
        let next = |listener: &_| match std::mem::take(&mut is_stale) && !has_backlog(listener) {
            true => Err(io::ErrorKind::WouldBlock.into()),
            false => accept(listener),
        };
        let accepted = tokio::select! {
            accepted = listener.async_io(Interest::READABLE, next) => accepted,
            () = &mut end => return has_remote_clients,
        };
        is_stale = true;
        match accepted {
            Ok((stream, peer)) => {
                has_remote_clients |= !peer.ip().to_canonical().is_loopback();
                dispatch(stream, peer, workers, served);
            }
            Err(error) if is_of_one_connection(&error) => {}
            Err(error) => {
                match HostLimit::of(&error) {
                    Some(limit) => limit.report(),
                    None => tracing::warn!(%error, "accepting a connection failed"),
                }
                tokio::time::sleep(FULL_PAUSE).await;
            }
        }
    }
}

fn is_full<S: PortService>(workers: &Workers, served: &Served<S>) -> bool {
    workers.fds().room() == Room::Full || served.memory_room() == Room::Full
}

/// The idle timeout for `Keep-Alive`; 0 if it is too short to be written, or is off.
fn advertised_seconds(timeout: Duration) -> u32 {
    if timeout >= model::revision::NO_LIMIT { 0 } else { timeout.as_secs().try_into().unwrap_or(0) }
}

#[expect(deprecated, reason = "for what may lose its descriptor, and a listener does not; what replaces it is unsafe")]
fn watched(listener: std::net::TcpListener) -> io::Result<AsyncFd<std::net::TcpListener>> {
    AsyncFd::with_interest(listener, Interest::READABLE)
}

/// Returns an unregistered socket, so that its worker registers it and allocates its state.
fn accept(listener: &std::net::TcpListener) -> io::Result<(OwnedFd, SocketAddr)> {
    let (socket, peer) = rustix::net::acceptfrom_with(listener, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC)?;
    let peer = peer.and_then(|peer| SocketAddr::try_from(peer).ok());
    Ok((socket, peer.ok_or(io::ErrorKind::ConnectionAborted)?))
}

/// Cheaper than an `accept` that fails, for which Linux first allocates a socket and a file.
fn has_backlog(listener: &std::net::TcpListener) -> bool {
    poll(&mut [PollFd::new(listener, PollFlags::IN)], Some(&Timespec::default())) != Ok(0)
}

/// Errors of the connection that was to be accepted, not of the listener.
fn is_of_one_connection(error: &io::Error) -> bool {
    use std::io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}
