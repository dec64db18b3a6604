//! Keeps listening sockets open across a crash of the activator.
//!
//! kube-proxy goes on sending connections to a dead activator for a second or
//! two, and a closed port would refuse them. So a second container of the pod
//! opens the sockets and passes them to the activator. That container is the
//! *keeper*. After a crash, connections wait in the listen backlog until the
//! activator has restarted and asks the keeper for the sockets again.

use parking_lot::Mutex;
use runtime::net::listen::listen;
use rustix::net::{self, RecvAncillaryBuffer, RecvAncillaryMessage, SendAncillaryBuffer, SendAncillaryMessage};
use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::io::{self, IoSlice, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr as UnixAddr, UnixListener, UnixStream};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::TcpListener;

/// The name of the keeper's Unix socket. It is abstract, so it belongs to the pod's network namespace.
const NAME: &str = "zeroscale-socket-keeper";
/// How long one request to the keeper may take.
const TIMEOUT: Duration = Duration::from_secs(1);
/// A request is one line, `open ADDRESS` or `close ADDRESS`.
const REQUEST_BYTES_MAX: u64 = 128;

/// Runs the keeper for the activator in this network namespace, until the future is dropped.
///
/// # Errors
/// When another keeper runs, or accepting fails.
pub async fn serve() -> io::Result<()> {
    let listener = UnixListener::bind_addr(&UnixAddr::from_abstract_name(NAME)?)?;
    listener.set_nonblocking(true)?;
    let listener = tokio::net::UnixListener::from_std(listener)?;
    let mut sockets = HashMap::new();
    loop {
        let (stream, _) = listener.accept().await?;
        // The activator sees a failure as a missing reply, and reports it.
        let _ = tokio::time::timeout(TIMEOUT, respond(stream, &mut sockets)).await;
    }
}

/// Handles one request. The reply to `open` is a newline that carries the socket's file descriptor.
async fn respond(
    mut stream: tokio::net::UnixStream,
    sockets: &mut HashMap<SocketAddr, std::net::TcpListener>,
) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new((&mut stream).take(REQUEST_BYTES_MAX)).read_line(&mut line).await?;
    let (verb, address) = line.trim_end().split_once(' ').unwrap_or_default();
    let address = address.parse().map_err(io::Error::other)?;
    if verb == "close" {
        sockets.remove(&address);
        return Ok(());
    }
    let socket = match sockets.entry(address) {
        Entry::Occupied(entry) => &*entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(listen(address)?.into_std()?),
    };
    let fds = [socket.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&fds));
    net::sendmsg(&stream, &[IoSlice::new(b"\n")], &mut control, net::SendFlags::NOSIGNAL)?;
    Ok(())
}

/// The activator's client of the keeper.
#[derive(Default)]
pub(crate) struct Client {
    /// The addresses that are being served. If asked twice for one address, the keeper would hand out the same socket,
    /// and two services would then get each other's connections.
    in_use: Mutex<HashSet<SocketAddr>>,
}

impl Client {
    /// Returns the keeper's socket for `address`. Without a keeper, the activator binds the socket itself.
    pub(crate) fn listen(&self, address: SocketAddr) -> io::Result<TcpListener> {
        let mut in_use = self.in_use.lock();
        if in_use.contains(&address) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let listener = match request_socket(address) {
            Ok(listener) => listener,
            Err(error) => {
                tracing::warn!(%address, %error, "no socket keeper; a crash would refuse connections on this port");
                listen(address)?
            }
        };
        in_use.insert(address);
        Ok(listener)
    }

    /// Tells the keeper to close its socket for `address`.
    pub(crate) fn release(&self, address: SocketAddr) {
        let mut in_use = self.in_use.lock();
        if in_use.remove(&address) {
            // An error does not matter, because a keeper that is gone holds no sockets.
            let _ = send_request("close", address);
        }
    }
}

fn send_request(verb: &str, address: SocketAddr) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect_addr(&UnixAddr::from_abstract_name(NAME)?)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("{verb} {address}\n").as_bytes())?;
    Ok(stream)
}

/// Asks the keeper for its socket for `address`.
fn request_socket(address: SocketAddr) -> io::Result<TcpListener> {
    let stream = send_request("open", address)?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    net::recvmsg(&stream, &mut [IoSliceMut::new(&mut [0])], &mut control, net::RecvFlags::CMSG_CLOEXEC)?;
    let socket = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut fds) => fds.next(),
        _ => None,
    });
    TcpListener::from_std(socket.ok_or(io::ErrorKind::UnexpectedEof)?.into())
}
