//! Clients at several addresses, in a network namespace of the test's own.

use super::model::{OFFICE, OWN, STRANGER};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tests::support::latency::SlowNetwork;
use tests::support::wire::h1::{Conn, Response};
use tests::support::{Process, sockets};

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

/// Another machine: a second namespace, joined to this thread's by a pair of devices.
pub(in crate::up) struct Neighbour(Process);

impl Neighbour {
    /// Call it only in a namespace of the test's own.
    pub(in crate::up) async fn connect() -> Neighbour {
        let process = Process::spawn(Command::new("unshare").args(["--net", "sh", "-c", "echo apart; exec sleep 1h"]));
        process.logged("apart").await;
        let script = format!(
            "ip link add near type veth peer name far netns {pid}
            ip address add 10.45.0.1/24 dev near; ip link set near up
            nsenter -t {pid} -n sh -ec 'ip address add 10.45.0.2/24 dev far; ip link set far up'",
            pid = process.pid()
        );
        assert!(Command::new("sh").args(["-ec", &script]).status().unwrap().success());
        Neighbour(process)
    }

    /// Those of this namespace's listening ports to which it can connect.
    pub(in crate::up) fn open_ports(&self) -> Vec<u16> {
        let ports = sockets::all().into_iter().filter(|socket| socket.is_listening).map(|socket| socket.local_port);
        let connects = |port: &u16| {
            let mut command = Command::new("nsenter");
            command.args([
                "-t",
                &self.0.pid().to_string(),
                "-n",
                "bash",
                "-c",
                &format!(": </dev/tcp/10.45.0.1/{port}"),
            ]);
            command.output().unwrap().status.success()
        };
        BTreeSet::from_iter(ports).into_iter().filter(connects).collect()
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
