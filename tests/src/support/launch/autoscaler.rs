//! Starts an autoscaler.

use crate::support::{PlatformFiles, Process, Variables, binaries};
use std::net::SocketAddr;
use std::process::Command;

/// The `autoscaler` program on the file platform.
pub struct AutoscalerProcess {
    process: Process,
}

deref!(AutoscalerProcess, process: Process);

impl AutoscalerProcess {
    /// Starts it on free ports and without scraping, unless `flags` or `changes` say otherwise.
    pub fn start(files: &PlatformFiles, flags: &[&str], changes: &Variables) -> AutoscalerProcess {
        let listeners = ["ZEROSCALE_STATS_LISTEN", "ZEROSCALE_ADMIN_LISTEN", "ZEROSCALE_WEBSOCKET_LISTEN"];
        let mut command = Command::new(binaries::autoscaler().expect("the program"));
        command.arg("--snapshots").arg(&files.snapshots).arg("--orders").arg(&files.orders).args(flags);
        command.env_clear().envs(listeners.map(|name| (name, "127.0.0.1:0")));
        command.envs([("PROFILING_PORT", "0"), ("ZEROSCALE_SCRAPE_PORT", "0")]).envs(changes.iter().copied());
        AutoscalerProcess { process: Process::spawn(&mut command) }
    }

    /// Blocks until it logs that it listens for `what`, and returns that address.
    pub fn port(&self, what: &str) -> SocketAddr {
        let marker = format!("listening for {what}");
        self.find_line(&marker, |line| {
            line.split_once(&marker)?.1.split_once("address=")?.1.split(' ').next()?.parse().ok()
        })
    }
}
