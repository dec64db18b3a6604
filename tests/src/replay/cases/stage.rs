//! What a case runs on: its apps, its sidecar and its client connections.

use super::app::{Log, Running};
use super::case::Case;
use super::client::Conn;
use super::env::environment;
use crate::support::*;
use anyhow::Context;
use std::process::{Command, Stdio};

use super::steps::h2::H2Conn;
use super::tls::Mounted;
use anyhow::bail;
use model::compat::Compat;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;
use tokio::net::TcpStream;

/// Everything of a running case.
pub struct Stage {
    /// Its apps.
    pub apps: Vec<Running>,
    /// What they saw.
    pub log: Arc<Log>,
    /// Its sidecar.
    pub sidecar: Process,
    /// How the sidecar runs.
    pub mode: Compat,
    /// When the sidecar was started.
    pub started: Instant,
    /// When the sidecar was started or last signalled.
    pub signalled: Instant,
    /// Client connections by name.
    pub conns: BTreeMap<String, Conn>,
    /// HTTP/2 connections by name.
    pub h2: BTreeMap<String, H2Conn>,
    /// Its certificate.
    pub mounted: Option<Mounted>,
}

impl Stage {
    /// Starts the apps, then the sidecar, and waits for its ports if the row
    /// says so.
    ///
    /// # Errors
    /// When something does not start.
    pub async fn set(case: &Case, mode: Compat, binary: &Path) -> anyhow::Result<Stage> {
        let log = Arc::new(Log::default());
        let mut apps = Vec::new();
        for app in case.all_apps() {
            apps.extend(Running::start(app, &log).await?);
        }
        let mounted = case.tls.then(Mounted::new).transpose()?;
        let environment = environment(case, mode, mounted.as_ref().map(Mounted::folder));
        let mut command = Command::new(binary);
        command.env_clear().envs(&environment).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let sidecar = Process::from(command.spawn().with_context(|| binary.display().to_string())?);
        let started = Instant::now();
        let (conns, h2) = (BTreeMap::new(), BTreeMap::new());
        let stage = Stage { apps, log, sidecar, mode, started, signalled: started, conns, h2, mounted };
        if case.wait_for_ports {
            let mut ports: Vec<u16> = vec![8022, 9090];
            ports.extend(environment.get("QUEUE_SERVING_PORT").and_then(|port| port.parse::<u16>().ok()));
            ports.extend(case.tls.then_some(8112));
            stage.wait_for_ports(&ports).await?;
        }
        Ok(stage)
    }

    async fn wait_for_ports(&self, ports: &[u16]) -> anyhow::Result<()> {
        for port in ports {
            let is_open = async || TcpStream::connect(("127.0.0.1", *port)).await.is_ok();
            let opened = poll(TIMEOUT, is_open, |open| *open || !self.sidecar.is_running()).await;
            if !opened.with_context(|| format!("port {port} did not open: {}", self.last_words()))? {
                let code = self.sidecar.exit_code().await;
                bail!("the sidecar ended with code {code} before port {port} was open: {}", self.last_words());
            }
        }
        Ok(())
    }

    /// The end of what the sidecar wrote.
    pub fn last_words(&self) -> String {
        let lines = self.sidecar.lines();
        let from = lines.len().saturating_sub(8);
        lines[from..].join(" | ")
    }
}
