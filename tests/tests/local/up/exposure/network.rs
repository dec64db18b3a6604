//! Clients at several addresses, in a network namespace of the test's own.

use super::model::{OFFICE, OWN, STRANGER};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tests::support::latency::SlowNetwork;
use tests::support::sockets;
use tests::support::wire::h1::{Conn, Response};

/// Moves this thread into a new namespace. `None` if the test must be skipped.
pub(in crate::up) fn enter() -> Option<SlowNetwork> {
    let network = SlowNetwork::enter(Duration::ZERO)?;
    add_addresses();
    Some(network)
}

/// Call it only in a namespace of the test's own.
pub(in crate::up) fn add_addresses() {
    for address in [OWN, OFFICE, STRANGER] {
        let status = Command::new("ip").args(["address", "add", &format!("{address}/32"), "dev", "lo"]).status();
        assert!(status.unwrap().success(), "{address}");
    }
}

/// A POST with these header lines. `None` if nothing listens there.
pub(super) async fn send(from: Ipv4Addr, to: (Ipv4Addr, u16), path: &str, headers: &str) -> Option<Response> {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind((from, 0).into()).unwrap();
    let mut connection = Conn::over(socket.connect(SocketAddr::from(to)).await.ok()?);
    let request = format!("POST {path} HTTP/1.1\r\n{headers}\r\ncontent-length: 0\r\n\r\n");
    connection.send(request.as_bytes()).await.ok()?;
    connection.response().await.ok()
}

/// The app that has responded.
pub(super) fn responder(response: &Response) -> Option<&str> {
    let text = str::from_utf8(&response.body).unwrap();
    text.lines().find_map(|line| line.strip_prefix("page:"))
}

/// The TCP ports that a process in this thread's namespace listens on.
pub(super) fn ports_of(pid: i32) -> BTreeSet<u16> {
    let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
    let links = BTreeSet::from_iter(descriptors.flat_map(|entry| std::fs::read_link(entry.path())));
    let listeners = sockets::all().into_iter().filter(|socket| socket.is_listening);
    let own = listeners.filter(|socket| links.contains(Path::new(&format!("socket:[{}]", socket.inode))));
    own.map(|socket| socket.local_port).collect()
}
