//! Keeps listening sockets open across a crash of the activator.
//!
//! kube-proxy goes on sending connections to a dead activator for a second or
//! two, and a closed port would refuse them. So a second container of the pod
//! opens the sockets and passes them on: connections wait in the listen backlog
//! until the activator has restarted and asks for them again.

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

/// An abstract socket: it belongs to the network namespace, which is the pod's.
const NAME: &str = "zeroscale-socket-keeper";
const TIMEOUT: Duration = Duration::from_secs(1);
/// A request is one line, `open ADDRESS` or `close ADDRESS`.
const REQUEST_BYTES_MAX: u64 = 128;

/// Serves the activator of this network namespace until it is dropped.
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

/// The activator's end.
#[derive(Default)]
pub(crate) struct Client {
    /// The keeper would hand out a socket twice, and mix two services' requests.
    in_use: Mutex<HashSet<SocketAddr>>,
}

impl Client {
    /// The keeper's socket for the address, or without a keeper one of our own.
    pub(crate) fn listen(&self, address: SocketAddr) -> io::Result<TcpListener> {
        let mut in_use = self.in_use.lock();
        if in_use.contains(&address) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let listener = request("open", address).and_then(|stream| receive(&stream)).or_else(|error| {
            tracing::warn!(%address, %error, "no socket keeper; a crash would refuse connections on this port");
            listen(address)
        })?;
        in_use.insert(address);
        Ok(listener)
    }

    pub(crate) fn release(&self, address: SocketAddr) {
        let mut in_use = self.in_use.lock();
        if in_use.remove(&address) {
            // A keeper that is gone holds nothing.
            let _ = request("close", address);
        }
    }
}

fn request(verb: &str, address: SocketAddr) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect_addr(&UnixAddr::from_abstract_name(NAME)?)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("{verb} {address}\n").as_bytes())?;
    Ok(stream)
}

fn receive(stream: &UnixStream) -> io::Result<TcpListener> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    net::recvmsg(stream, &mut [IoSliceMut::new(&mut [0])], &mut control, net::RecvFlags::CMSG_CLOEXEC)?;
    let socket = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut fds) => fds.next(),
        _ => None,
    });
    TcpListener::from_std(socket.ok_or(io::ErrorKind::UnexpectedEof)?.into())
}
