//! Starts a `TestActivator` in a process of its own, so that a test can measure its memory and signal it.
//!
//! Unlike the `activator` program, it confirms each snapshot and reports its exact load on demand.

use crate::support::{Process, TIMEOUT, binaries, poll};
use anyhow::{Context, Result};
use std::net::SocketAddr;
use std::process::Command;

/// The [`testactivator`](crate::support::testactivator) program.
pub struct IsolatedActivator {
    /// Where it takes requests.
    pub address: SocketAddr,
    process: Process,
}

deref!(IsolatedActivator, process: Process);

/// The requests in an activator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Requests that wait.
    pub held: usize,
    /// Requests at pods.
    pub in_flight: usize,
}

impl IsolatedActivator {
    /// Starts it with these options, and blocks until it listens.
    pub fn start(options: &str) -> Result<IsolatedActivator> {
        let process = Process::spawn(Command::new(binaries::testactivator()?).args(options.split_ascii_whitespace()));
        Ok(IsolatedActivator { address: process.take_line()?.parse()?, process })
    }

    /// Publishes these pods as ready, and blocks until that is applied.
    pub fn pods(&self, pods: &[SocketAddr]) -> Result<()> {
        self.write_line(&pods.iter().fold("pods".to_owned(), |line, pod| format!("{line} {pod}")))?;
        self.take_line().map(drop)
    }

    /// Its load now.
    pub fn load(&self) -> Result<Load> {
        self.write_line("load")?;
        let line = self.take_line()?;
        let (held, in_flight) = line.split_once(' ').context("two numbers")?;
        Ok(Load { held: held.parse()?, in_flight: in_flight.parse()? })
    }

    /// Waits until its load `holds`.
    pub async fn until(&self, what: &str, holds: impl Fn(Load) -> bool) -> Result<Load> {
        let load = poll(TIMEOUT, async || self.load(), |load| load.as_ref().map_or(true, |load| holds(*load)));
        load.await.with_context(|| what.to_owned())?
    }
}
