//! Asks the kernel about sockets on this machine: who has one, and whether a client has closed its own.
//!
//! When a client abandons an upload that is not being read, its FIN waits behind data that does not
//! fit the window. For a loopback peer, an unprivileged `sock_diag` lookup shows the close: the
//! socket has no inode. A remote client is noticed when its kernel gives up.

use parking_lot::Mutex;
use rustix::fd::OwnedFd;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;

const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: usize = HEADER_BYTES + 56;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
/// The inode's offset in a response: after the header, four bytes, the socket ID (48) and four numbers.
const INODE_AT: usize = HEADER_BYTES + 4 + 48 + 16;
const UID_AT: usize = INODE_AT - 4;

/// Whether a client whose connection is silent is still there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guess {
    /// It has closed its socket.
    Gone,
    /// Its socket is open.
    Here,
    /// Only a write would show: a closed peer resets the connection.
    Unknown,
}

/// A `sock_diag` netlink socket, opened on first use.
#[derive(Default)]
pub struct Sockets {
    netlink: Mutex<Option<OwnedFd>>,
}

/// The inode and the user of the socket that accepts connections to a loopback address. `None` if
/// there is none, as for a port that NAT forwards, or if the kernel does not say.
pub fn listener(address: SocketAddr) -> Option<(u32, u32)> {
    SOCKETS.listener(address)
}

/// The inode of a socket that accepts connections to `port` from other machines, on all of this machine's addresses.
pub fn public_listener(port: u16) -> Option<u32> {
    // No machine has these addresses (RFC 5737 and 3849), so only a listener on all addresses matches.
    let ips = [IpAddr::from([192, 0, 2, 0]), IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, 0])];
    let inode = |reply: &[u8]| word(reply, INODE_AT).filter(|_| parse(reply) == Guess::Here);
    ips.into_iter().find_map(|ip| SOCKETS.look_up(SocketAddr::new(ip, port), SocketAddr::new(ip, 0), inode))
}

static SOCKETS: LazyLock<Sockets> = LazyLock::new(Sockets::default);

impl Sockets {
    /// Whether a process still holds the peer's end of a loopback connection.
    pub fn guess(&self, peer: SocketAddr, local: SocketAddr) -> Guess {
        if peer.ip().to_canonical().is_loopback() { self.guess_of_local(peer, local) } else { Guess::Unknown }
    }

    /// The same for any peer that is known to be on this machine.
    pub fn guess_of_local(&self, peer: SocketAddr, local: SocketAddr) -> Guess {
        self.look_up(peer, local, |reply| Some(parse(reply))).unwrap_or(Guess::Unknown)
    }

    /// The inode of that end, and the user whose process holds it.
    pub fn identify(&self, peer: SocketAddr, local: SocketAddr) -> Option<(u32, u32)> {
        self.look_up(peer, local, |reply| {
            if parse(reply) == Guess::Here { word(reply, INODE_AT).zip(word(reply, UID_AT)) } else { None }
        })
    }

    /// The inode and the user of the socket that accepts connections to a loopback address.
    fn listener(&self, address: SocketAddr) -> Option<(u32, u32)> {
        // No connection comes from port 0, so the lookup falls through to the listeners.
        let nobody = SocketAddr::new(address.ip(), 0);
        self.identify(address, nobody).filter(|_| address.ip().to_canonical().is_loopback())
    }

    fn look_up<T>(&self, peer: SocketAddr, local: SocketAddr, read: impl FnOnce(&[u8]) -> Option<T>) -> Option<T> {
        let peer = canonical(peer);
        let local = canonical(local);
        let mut netlink = self.netlink.lock();
        let socket = match &mut *netlink {
            Some(socket) => socket,
            none => none.insert(open().ok()?),
        };
        let mut reply = [0u8; 512];
        net::send(&*socket, &request(peer, local), SendFlags::empty()).ok()?;
        // The kernel has queued its reply by the time `send` returns.
        match net::recv(&*socket, &mut reply, RecvFlags::DONTWAIT) {
            Ok((length, _)) => read(&reply[..length.min(reply.len())]),
            Err(_) => {
                *netlink = None;
                None
            }
        }
    }
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

fn open() -> rustix::io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC;
    net::socket_with(AddressFamily::NETLINK, SocketType::DGRAM, flags, Some(netlink::SOCK_DIAG))
}

/// Builds the lookup of the socket whose own address is `peer` and whose peer is `local`.
fn request(peer: SocketAddr, local: SocketAddr) -> [u8; REQUEST_BYTES] {
    let mut out = Vec::with_capacity(REQUEST_BYTES);
    out.extend((REQUEST_BYTES as u32).to_ne_bytes());
    out.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    out.extend(NLM_F_REQUEST.to_ne_bytes());
    out.extend([0; 8]);
    let family = if peer.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    out.extend([family.as_raw() as u8, IPPROTO_TCP, 0, 0]);
    out.extend(u32::MAX.to_ne_bytes());
    out.extend(peer.port().to_be_bytes());
    out.extend(local.port().to_be_bytes());
    out.extend(octets(peer.ip()));
    out.extend(octets(local.ip()));
    // The interface, for a socket that is bound to one: loopback's index is 1. No cookie.
    out.extend(u32::from(peer.ip().is_loopback()).to_ne_bytes());
    out.extend([0xff; 8]);
    let mut bytes = [0; REQUEST_BYTES];
    debug_assert_eq!(out.len(), bytes.len());
    bytes.copy_from_slice(&out);
    bytes
}

fn octets(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V6(v6) => v6.octets(),
        IpAddr::V4(v4) => {
            let mut out = [0; 16];
            out[..4].copy_from_slice(&v4.octets());
            out
        }
    }
}

fn parse(reply: &[u8]) -> Guess {
    let kind = reply.get(4..6).and_then(|bytes| bytes.try_into().ok()).map(u16::from_ne_bytes);
    match (kind, word(reply, INODE_AT)) {
        (Some(SOCK_DIAG_BY_FAMILY), Some(0)) => Guess::Gone,
        (Some(SOCK_DIAG_BY_FAMILY), Some(_)) => Guess::Here,
        // ENOENT proves nothing: NAT may have changed the address pair, or the
        // kernel may lack the diag module.
        _ => Guess::Unknown,
    }
}

fn word(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..at + 4)?.try_into().ok().map(u32::from_ne_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    fn pair(host: &str) -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind(host).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (client, listener.accept().unwrap().0)
    }

    #[test]
    fn a_client_that_closed_behind_a_full_window_is_gone_and_one_that_waits_is_not() {
        for host in ["127.0.0.1:0", "[::1]:0"] {
            let (mut client, server) = pair(host);
            let sockets = Sockets::default();
            let peer = server.peer_addr().unwrap();
            let local = server.local_addr().unwrap();
            client.set_nonblocking(true).unwrap();
            while client.write(&[0; 65536]).is_ok() {}
            assert_eq!(sockets.guess(peer, local), Guess::Here, "{host}: it waits for room");
            client.shutdown(std::net::Shutdown::Write).unwrap();
            assert_eq!(sockets.guess(peer, local), Guess::Here, "{host}: it still reads");
            drop(client);
            assert_eq!(sockets.guess(peer, local), Guess::Gone, "{host}: it closed");
        }
    }

    #[test]
    fn a_listener_is_found_on_its_own_address_and_on_a_wildcard() {
        for (bound, asked) in [("127.0.0.1", "127.0.0.1"), ("0.0.0.0", "127.0.0.1"), ("::", "127.0.0.1"), ("::", "::1")]
        {
            let listener = TcpListener::bind((bound, 0)).unwrap();
            let address = SocketAddr::new(asked.parse().unwrap(), listener.local_addr().unwrap().port());
            let inode = rustix::fs::fstat(&listener).unwrap().st_ino as u32;
            let user = rustix::process::geteuid().as_raw();
            assert_eq!(Sockets::default().listener(address), Some((inode, user)), "{bound} at {asked}");
        }
    }

    #[test]
    fn remote_peers_are_unknown() {
        let (_client, server) = pair("127.0.0.1:0");
        let far = "192.0.2.1:80".parse().unwrap();
        assert_eq!(Sockets::default().guess(far, server.local_addr().unwrap()), Guess::Unknown);
    }

    #[test]
    fn a_client_whose_destination_nat_has_changed_is_not_gone() {
        let (_client, server) = pair("127.0.0.1:0");
        let redirected = "127.0.0.1:1".parse().unwrap();
        assert_eq!(Sockets::default().guess(server.peer_addr().unwrap(), redirected), Guess::Unknown);
    }
}
