//! Parses listen addresses and binds listeners.

use rustix::io::Errno;
use rustix::net::sockopt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::net::{TcpListener, TcpSocket};

/// Connections that may wait to be accepted (the system's own bound is 4096).
const BACKLOG: u32 = 4096;

/// Parses `IP:PORT`, `localhost:PORT`, `:PORT` (every IPv4 interface) or `PORT`
/// (on `default_ip`), with or without `http://`.
///
/// # Errors
/// A message that shows the accepted forms.
pub fn parse_address(text: &str, default_ip: IpAddr) -> Result<SocketAddr, String> {
    let bare = text.trim().trim_start_matches("http://").trim_end_matches('/');
    let on = |ip: IpAddr, port: &str| port.parse().ok().map(|port| SocketAddr::new(ip, port));
    let address = match bare.rsplit_once(':') {
        None => on(default_ip, bare),
        Some(("" | "*", port)) => on(Ipv4Addr::UNSPECIFIED.into(), port),
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => on(Ipv4Addr::LOCALHOST.into(), port),
        Some(_) => bare.parse().ok(),
    };
    address.ok_or_else(|| format!("`{text}` is not an address such as 8080, :8080, 127.0.0.1:8080 or [::1]:8080"))
}

/// Binds a listener. The IPv6 wildcard also accepts IPv4, and falls back to the IPv4 wildcard without IPv6.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let wildcard = address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED);
    match listen_exactly(address) {
        Err(error) if wildcard && is_without_ipv6(&error) => {
            listen_exactly(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port()))
        }
        outcome => outcome,
    }
}

/// Warns if other machines can reach a port that does not authenticate its callers. `risk` says what a caller can do.
pub fn warn_if_public(address: SocketAddr, risk: &str) {
    if !address.ip().to_canonical().is_loopback() {
        tracing::warn!(
            "{address} is open to the network without authentication, so anybody can {risk}; bind it to 127.0.0.1, or \
             restrict it with a firewall. See docs/reference/file-platform.md#open-ports"
        );
    }
}

fn listen_exactly(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if address.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    socket.set_reuseaddr(true)?;
    // Accepted sockets inherit it, which saves a system call for each.
    socket.set_nodelay(true)?;
    socket.bind(address)?;
    crate::net::keepalive::on_listener(&socket);
    socket.listen(BACKLOG)
}

fn is_without_ipv6(error: &io::Error) -> bool {
    let code = Errno::from_io_error(error);
    matches!(code, Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpStream;

    #[tokio::test]
    async fn the_wildcard_takes_ipv4_and_a_taken_port_is_refused() {
        let listener = listen((Ipv6Addr::UNSPECIFIED, 0).into()).unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.is_ok());
        let taken = listen((Ipv4Addr::LOCALHOST, port).into()).unwrap_err();
        assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);
    }

    #[tokio::test]
    async fn an_address_alone_is_just_that() {
        let address: SocketAddr = "127.0.0.9:0".parse().unwrap();
        let listener = listen(address).unwrap();
        let port = listener.local_addr().unwrap().port();
        // Another test may have the same port on 127.0.0.1.
        assert!(TcpStream::connect((Ipv4Addr::new(127, 0, 9, 9), port)).await.is_err());
    }

    #[test]
    fn addresses_are_parsed_as_people_type_them() {
        let parse = |text| parse_address(text, [127, 0, 0, 9].into()).map(|address| address.to_string());
        for (text, address) in [
            ("80", "127.0.0.9:80"),
            (":80", "0.0.0.0:80"),
            ("LocalHost:80", "127.0.0.1:80"),
            ("http://localhost:80/", "127.0.0.1:80"),
            ("[::1]:80", "[::1]:80"),
        ] {
            assert_eq!(parse(text).as_deref(), Ok(address));
        }
        for text in ["", "localhost", "65536", "::1", "127.0.0.1", "example.test:80"] {
            assert!(parse(text).unwrap_err().contains("127.0.0.1:8080"), "{text}");
        }
    }
}
