//! Opens upstream connections.

use super::backlog::Backlogs;
use crate::net::socket::Socket;
use crate::net::tls::upstream::UpstreamTls;
use crate::protocol::cause::Cause;
use crate::scheduling::wheel::Wheel;
use nix::sys::socket::{setsockopt, sockopt};
use runtime::net::fds::{Budget, Taken};
use runtime::net::keepalive;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::Instant;

pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The backoff after a refused connection; doubles up to the cap.
pub(super) const PAUSE: Duration = Duration::from_millis(5);
pub(super) const PAUSE_CAP: Duration = Duration::from_millis(80);
/// Wait for a loopback handshake before starting another; doubles up to the cap.
const REDIAL: Duration = Duration::from_millis(1);
const REDIAL_CAP: Duration = Duration::from_millis(32);

#[derive(Clone)]
pub(super) struct Connector {
    pub(super) wheel: Wheel,
    pub(super) fds: Budget,
    pub(super) backlogs: Arc<Backlogs>,
    /// See [`super::Pool::refused`].
    pub(super) refused: Arc<Notify>,
    /// See [`super::Pool::connect_from`].
    pub(super) sources: Arc<OnceLock<Box<[IpAddr]>>>,
}

/// How long connecting goes on.
#[derive(Clone, Copy, Default)]
pub(super) struct Patience {
    /// How long a server that is not listening is retried.
    pub(super) refusals: Duration,
    /// A handshake that times out is started again, until the caller gives up.
    pub(super) waits_for_backlog: bool,
}

/// A new connection.
pub(super) struct Made {
    pub(super) stream: TcpStream,
    /// Counts the socket against the descriptor budget.
    pub(super) fd: Taken,
}

impl Connector {
    pub(super) async fn connect(&self, address: SocketAddr, patience: Patience) -> Result<Made, Cause> {
        let until = (!patience.refusals.is_zero()).then(|| Instant::now() + patience.refusals);
        let mut pause = PAUSE;
        loop {
            let failed = match self.once(address).await {
                Ok(stream) => {
                    tracing::debug!(%address, "opened a connection to an upstream");
                    let _ = stream.set_nodelay(true);
                    return Ok(Made { stream, fd: self.fds.take(1) });
                }
                Err(failed) => failed,
            };
            if failed.kind() == io::ErrorKind::ConnectionRefused {
                self.refused.notify_one();
            }
            if failed.kind() == io::ErrorKind::TimedOut {
                if !patience.waits_for_backlog {
                    return Err(Cause::ConnectTimeout(address));
                }
            } else if until.is_none_or(|until| Instant::now() >= until) {
                return Err(format!("dial tcp {address}: connect: {}", describe(&failed)).into());
            }
            self.wheel.sleep(pause).await;
            pause = (pause * 2).min(PAUSE_CAP);
        }
    }

    /// [`Connector::connect`], followed by a handshake if `tls` is given.
    pub(super) async fn open(
        &self,
        address: SocketAddr,
        patience: Patience,
        tls: Option<&UpstreamTls>,
    ) -> Result<(Socket, Taken), Cause> {
        let Made { stream, fd } = self.connect(address, patience).await?;
        let Some(tls) = tls else { return Ok((Socket::Plain(stream), fd)) };
        let handshake = tokio::select! {
            handshake = Box::pin(tls.connect(stream)) => handshake,
            () = self.wheel.sleep(CONNECT_TIMEOUT) => Err("timed out".to_owned()),
        };
        Ok((handshake.map_err(|error| format!("TLS handshake with {address}: {error}"))?, fd))
    }

    async fn once(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let began = Instant::now();
        if !address.ip().is_loopback() {
            return self.dial_until(address, began + CONNECT_TIMEOUT).await.inspect(keepalive::on_upstream);
        }
        // One at a time, so that a burst enters the listen backlog in order and as
        // fast as the server accepts. The timeout restarts whenever it does.
        let backlog = self.backlogs.get(address);
        let mut last_success = backlog.connecting.lock().await;
        let since = last_success.map_or(began, |at| at.max(began));
        let stream = self.dial_until(address, since + CONNECT_TIMEOUT).await?;
        *last_success = Some(Instant::now());
        drop(last_success);
        // Lets the event loop run, so that a client that has left is noticed first.
        stream.writable().await?;
        Ok(stream)
    }

    async fn dial_until(&self, address: SocketAddr, deadline: Instant) -> io::Result<TcpStream> {
        let source = self.sources.get().and_then(|all| all.iter().find(|ip| ip.is_ipv4() == address.is_ipv4()));
        tokio::select! {
            biased;
            stream = Box::pin(dial_from(source.copied(), address)) => stream,
            () = self.wheel.sleep_until(deadline) => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

/// Connects, without a timeout. A loopback handshake that does not finish at once
/// has met a full listen backlog. The kernel would retry only after a second or
/// more, so a new handshake is started within milliseconds instead.
///
/// # Errors
/// When the connection is refused or no socket can be opened.
pub async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    dial_from(None, address).await
}

/// `source` applies only to a loopback `address`.
async fn dial_from(source: Option<IpAddr>, address: SocketAddr) -> io::Result<TcpStream> {
    if !address.ip().is_loopback() {
        return TcpStream::connect(address).await;
    }
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let mut pause = REDIAL;
    loop {
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let socket = rustix::net::socket_with(family, SocketType::STREAM, flags, None)?;
        if let Some(source) = source {
            // A port that `bind` chooses cannot be one in TIME_WAIT, so a busy proxy would run out of them.
            setsockopt(&socket, sockopt::IpBindAddressNoPort, &true)?;
            rustix::net::bind(&socket, &SocketAddr::new(source, 0))?;
        }
        match rustix::net::connect(&socket, &address) {
            Ok(()) | Err(Errno::INPROGRESS) => {}
            Err(error) => return Err(error.into()),
        }
        let stream = TcpStream::from_std(socket.into())?;
        if stream.peer_addr().is_ok() {
            return Ok(stream);
        }
        let _ = tokio::time::timeout(pause, stream.writable()).await;
        if let Some(error) = stream.take_error()? {
            return Err(error);
        }
        if stream.peer_addr().is_ok() {
            return Ok(stream);
        }
        pause = (pause * 2).min(REDIAL_CAP);
    }
}

/// Formats an error as Go does: in lower case, without the errno.
fn describe(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    text.to_lowercase()
}
