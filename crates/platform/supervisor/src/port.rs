//! Picks free ports for apps below the kernel's ephemeral range, so that no outgoing connection
//! takes a port before the app binds it, or connects to itself.

use runtime::net::peer::listener;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self as unix, UnixDatagram};
use std::time::Duration;
use std::{fs, io};
use tokio::time::{Instant, sleep};

/// A port that is reserved for one pod until this is dropped.
#[derive(Debug)]
pub(super) struct Port {
    number: u16,
    /// An abstract socket named after the port. All instances in the network namespace see it, and
    /// it is gone with its process.
    _reservation: UnixDatagram,
}

impl Port {
    /// Reserves a random free port.
    pub(super) fn take() -> io::Result<Port> {
        let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range");
        let range = usable(text.as_deref().unwrap_or_default());
        let length = range.end - range.start;
        let first = fastrand::u32(0..length);
        for step in 0..length {
            let port = range.start + (first + step) % length;
            let Ok(port) = u16::try_from(port) else { continue };
            if let Some(taken) = Port::claim(port) {
                return Ok(taken);
            }
        }
        let text = format!("no free port from {} to {}", range.start, range.end - 1);
        Err(io::Error::new(io::ErrorKind::AddrInUse, text))
    }

    /// Takes this port. If another program listens on it, that program would get
    /// the app's requests, so this is an error, which names the `setting`.
    pub(super) async fn fixed(number: u16, setting: &str) -> io::Result<Port> {
        let deadline = Instant::now() + RELEASE_TIMEOUT;
        while Instant::now() < deadline {
            if let Some(taken) = Port::claim(number) {
                return Ok(taken);
            }
            sleep(RELEASE_TIMEOUT / 100).await;
        }
        Err(in_use(number, setting))
    }

    /// Like [`Port::fixed`] for the port that a worker is probed on, which only loopback must have free.
    pub(super) async fn until_unused(number: u16, setting: &str) -> io::Result<()> {
        let deadline = Instant::now() + RELEASE_TIMEOUT;
        let addresses = [(Ipv4Addr::LOCALHOST, number).into(), (Ipv6Addr::LOCALHOST, number).into()];
        while addresses.into_iter().any(|address| listener(address).is_some()) {
            if Instant::now() >= deadline {
                return Err(in_use(number, setting));
            }
            sleep(RELEASE_TIMEOUT / 100).await;
        }
        Ok(())
    }

    fn claim(number: u16) -> Option<Port> {
        let name = unix::SocketAddr::from_abstract_name(format!("zeroscale-port-{number}")).ok()?;
        let _reservation = UnixDatagram::bind_addr(&name).ok()?;
        is_free(number).then_some(Port { number, _reservation })
    }

    pub(super) fn number(&self) -> u16 {
        self.number
    }

    pub(super) fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.number))
    }
}

fn in_use(number: u16, setting: &str) -> io::Error {
    io::Error::new(io::ErrorKind::AddrInUse, format!("port {number} ({setting}) is already in use"))
}

/// True when an app could listen on the port, at any address of this machine.
fn is_free(port: u16) -> bool {
    let four = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).map(drop);
    let six = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).map(drop);
    // Without IPv6 the second bind fails with another error, which is fine.
    four.is_ok() && !six.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}

/// How long a fixed port may stay in use: a container runtime releases it after
/// the command that started the container has exited.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The lowest port to pick. Lower ones are often configured by hand.
const LOWEST: u32 = 10_000;
/// A range with fewer ports is not used.
const ENOUGH: u32 = 1000;
const END: u32 = 65_536;

/// The ports to choose from, given the kernel's range ("32768\t60999"): below
/// it, else above it, else anywhere.
fn usable(kernels: &str) -> Range<u32> {
    let mut bounds = kernels.split_ascii_whitespace().map(str::parse::<u32>);
    let (low, high) = match (bounds.next(), bounds.next()) {
        (Some(Ok(low)), Some(Ok(high))) if low <= high && high < END => (low, high),
        _ => (32_768, 60_999),
    };
    let candidates = [LOWEST..low, high + 1..END];
    let enough = |range: &Range<u32>| range.start + ENOUGH <= range.end;
    candidates.into_iter().find(enough).unwrap_or(LOWEST..END)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn ports_avoid_the_ephemeral_range_if_possible() {
        assert_eq!(usable("32768\t60999\n"), 10_000..32_768);
        assert_eq!(usable("1024 60999"), 61_000..65_536);
        assert_eq!(usable("1024 65535"), 10_000..65_536);
        assert_eq!(usable(""), 10_000..32_768);
        assert_eq!(usable("9 4"), 10_000..32_768);
    }

    #[test]
    fn two_pods_never_have_the_same_port() {
        let ports: Vec<Port> = (0..200).map(|_| Port::take().unwrap()).collect();
        let numbers: BTreeSet<u16> = ports.iter().map(Port::number).collect();
        assert_eq!(numbers.len(), ports.len());
    }

    #[test]
    fn a_port_with_a_listener_is_not_free() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert!(!is_free(listener.local_addr().unwrap().port()));
    }
}
