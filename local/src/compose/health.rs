//! Runs a starting container's health check, without waiting for its interval.

use super::container::{Container, HealthCheck};
use super::engine::Engine;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

/// The bounds of the pause between two checks. Each starts a process, and leaves one of Podman's for minutes.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
const PORT_PAUSE: Duration = Duration::from_millis(20);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);
/// The exit codes for a command that is missing or cannot be executed.
const CANNOT_RUN: [i64; 2] = [126, 127];

pub(super) struct Health<'a> {
    pub(super) engine: &'a Engine,
    pub(super) container: &'a Container,
    pub(super) check: &'a HealthCheck,
    /// Its own address, if this machine can reach that.
    pub(super) ip: Option<IpAddr>,
    /// Another container waits for it with `service_healthy`.
    pub(super) is_required: bool,
}

impl Health<'_> {
    /// `missed` gets the reason of each failure. Compose ignores a check that nothing waits for, so such a check
    /// is waited for only until the engine would first count its failure.
    pub(super) async fn until_passed(&self, missed: impl Fn(&str)) {
        let began = Instant::now();
        // Postgres and MySQL pass the usual checks while a temporary server without a port initialises their data.
        // An exposed port need not ever open, so the wait ends when the engine's own first check would be due.
        let _ = timeout(self.check.interval, self.until_a_port_opens()).await;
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

    async fn until_a_port_opens(&self) {
        let Some(ip) = self.ip else { return };
        while !self.container.exposed.is_empty() {
            for port in &self.container.exposed {
                if let Ok(Ok(_)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(SocketAddr::new(ip, *port))).await {
                    return;
                }
            }
            sleep(PORT_PAUSE).await;
        }
    }
}
