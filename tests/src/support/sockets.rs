//! The kernel's list of TCP sockets, for tests that must see a socket without touching it.
//!
//! The `procfs` crate leaves out the timers.

use std::net::Ipv4Addr;

/// One row of `/proc/net/tcp`.
pub struct Socket {
    /// `None` for IPv6.
    pub local_ipv4: Option<Ipv4Addr>,
    pub local_port: u16,
    pub remote_port: u16,
    pub is_listening: bool,
    /// The bytes that nobody has read. For a listener, the connections that nobody has accepted.
    pub unread: u64,
    pub has_keepalive_timer: bool,
    pub inode: u64,
}

/// The IPv4 and IPv6 sockets in this thread's network namespace.
pub fn all() -> Vec<Socket> {
    read(|_| true)
}

/// The sockets of [`all`] that have this local port.
pub fn on_port(port: u16) -> Vec<Socket> {
    read(|local_port| local_port == port)
}

/// Other tests leave tens of thousands of rows, so only those with a wanted local port are parsed whole.
fn read(is_wanted: impl Fn(u16) -> bool) -> Vec<Socket> {
    let ipv4 = std::fs::read_to_string("/proc/thread-self/net/tcp").unwrap();
    // A kernel without IPv6 lacks this file.
    let ipv6 = std::fs::read_to_string("/proc/thread-self/net/tcp6").unwrap_or_default();
    let rows = ipv4.lines().skip(1).chain(ipv6.lines().skip(1));
    let local_port = |row: &str| port(row.split_ascii_whitespace().nth(1).unwrap());
    rows.filter(|row| is_wanted(local_port(row))).map(parse).collect()
}

fn parse(row: &str) -> Socket {
    let columns = Vec::from_iter(row.split_ascii_whitespace());
    let [_, local, remote, state, queues, timer, _, _, _, inode, ..] = columns[..] else {
        panic!("too few columns: {row}");
    };
    let (_, receive_queue) = queues.split_once(':').unwrap();
    Socket {
        local_ipv4: ipv4(local),
        local_port: port(local),
        remote_port: port(remote),
        is_listening: state == "0A",
        unread: u64::from_str_radix(receive_queue, 16).unwrap(),
        has_keepalive_timer: timer.starts_with("02:"),
        inode: inode.parse().unwrap(),
    }
}

/// The kernel prints the address's bytes as one number of the host's byte order.
fn ipv4(address: &str) -> Option<Ipv4Addr> {
    let (ip, _) = address.split_once(':').filter(|(ip, _)| ip.len() == 8)?;
    Some(u32::from_str_radix(ip, 16).unwrap().to_ne_bytes().into())
}

fn port(address: &str) -> u16 {
    let (_, port) = address.split_once(':').unwrap();
    u16::from_str_radix(port, 16).unwrap()
}
