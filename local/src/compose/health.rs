//! Finds out when a starting container can be used: by its port, and by its health check, which runs
//! without waiting for its interval.

use super::container::{Container, HealthCheck};
use super::engine::Engine;
use procfs::net::TcpState;
use procfs::process::Process;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

/// The bounds of the pause between two checks. Each starts a process, and leaves one of Podman's for minutes.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
const PORT_PAUSE: Duration = Duration::from_millis(20);
/// Each look at a process's sockets walks the kernel's whole table.
const TABLE_PAUSE: Duration = Duration::from_millis(100);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);
/// The exit codes for a command that is missing or cannot be executed.
const CANNOT_RUN: [i64; 2] = [126, 127];

pub(super) struct Health<'a> {
    pub(super) engine: &'a Engine,
    pub(super) container: &'a Container,
    pub(super) check: &'a HealthCheck,
    /// Another container waits for it with `service_healthy`.
    pub(super) is_required: bool,
}

impl Health<'_> {
    /// `missed` gets the reason of each failure. Compose ignores a check that nothing waits for, so such a check
    /// is waited for only until the engine would first count its failure.
    pub(super) async fn until_passed(&self, began: Instant, missed: impl Fn(&str)) {
        loop {
            let outcome = timeout(self.check.timeout, self.engine.exec(&self.container.id, &self.check.command)).await;
            let cannot_run = matches!(&outcome, Ok(Ok((code, _))) if CANNOT_RUN.contains(code));
            let cause = match outcome {
                Ok(Ok((0, _))) => return,
                Ok(Ok((code, output))) if output.trim().is_empty() => format!("it exited with code {code}"),
                Ok(Ok((code, output))) => format!("it exited with code {code}: {}", input::printable(output.trim())),
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!("it took longer than {:?}", self.check.timeout),
            };
            let is_overdue = began.elapsed() >= self.check.start_period.saturating_add(self.check.interval);
            if !self.is_required && (cannot_run || is_overdue) {
                let service = &self.container.service;
                return warn!(service, cause, "the health check fails; no service waits for it, so the start goes on");
            }
            missed(&cause);
            sleep((began.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }
}

/// How we see whether a container listens.
#[derive(Clone, Copy)]
pub(super) enum Sight {
    /// We can connect to its address.
    Address(IpAddr),
    /// We can read the sockets of its process, as with a rootless engine.
    Process(u32),
}

/// Waits until the container accepts other containers' connections on one of these ports.
pub(super) async fn until_a_port_opens(ports: &BTreeSet<u16>, sight: Sight) {
    loop {
        match sight {
            Sight::Address(ip) if accepts(ports, ip).await => return,
            Sight::Address(_) => sleep(PORT_PAUSE).await,
            Sight::Process(pid) if listens(ports, pid) => return,
            Sight::Process(_) => sleep(TABLE_PAUSE).await,
        }
    }
}

async fn accepts(ports: &BTreeSet<u16>, ip: IpAddr) -> bool {
    for port in ports {
        if let Ok(Ok(_)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(SocketAddr::new(ip, *port))).await {
            return true;
        }
    }
    false
}

fn listens(ports: &BTreeSet<u16>, pid: u32) -> bool {
    let Ok(process) = Process::new(pid.cast_signed()) else { return false };
    let sockets = [process.tcp(), process.tcp6()].into_iter().flatten().flatten();
    let mut listeners = sockets.filter(|socket| socket.state == TcpState::Listen).map(|socket| socket.local_address);
    listeners.any(|address| ports.contains(&address.port()) && !address.ip().is_loopback())
}
