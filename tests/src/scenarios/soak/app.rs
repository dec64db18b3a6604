//! An app that is killed and started again at the same port.

use crate::support::*;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The app.
pub(super) struct App {
    pub(super) address: SocketAddr,
    process: Process,
    /// From when to when it was down.
    pub(super) absences: Vec<(Instant, Instant)>,
}

impl App {
    pub(super) fn start() -> anyhow::Result<App> {
        let (address, process) = testapp::spawn(None, Duration::ZERO)?;
        Ok(App { address, process, absences: Vec::new() })
    }

    /// Kills it, and starts it again after a while; it listens then.
    pub(super) async fn restart(&mut self, gone: Duration) -> anyhow::Result<()> {
        let from = Instant::now();
        self.process.kill();
        sleep(gone).await;
        let address = Some(self.address);
        self.process = tokio::task::spawn_blocking(move || testapp::spawn(address, Duration::ZERO)).await??.1;
        self.absences.push((from, Instant::now()));
        Ok(())
    }
}
