//! The sidecar in its container.

use super::network::Namespace;
use crate::support::*;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// How it is made.
const SCRIPT: &str = include_str!("container.sh");
/// The programs that the script needs; a container has a PATH too.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A running sidecar; killed when it is dropped, or when the thread that made
/// it ends.
pub struct Container {
    /// The sidecar.
    pub process: Process,
    /// Where its root is mounted, in its own mount namespace.
    _root: TempDir,
}

impl Container {
    /// Starts it with this environment; what a runtime adds by itself is there too.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn start(
        binary: &Path,
        environment: &BTreeMap<String, String>,
        hostname: &str,
        network: &Namespace,
    ) -> anyhow::Result<Container> {
        let root = tempfile::tempdir()?;
        // Outside, the environment is the test's.
        let enter = network.command("unshare");
        let mut command = Command::new(enter.get_program());
        command.args(enter.get_args()).args(["--mount", "sh", "-c", SCRIPT, "container.sh"]);
        command.arg(root.path()).arg(binary.canonicalize()?);
        command.env_clear().envs(environment).env("PATH", PATH).env("HOSTNAME", hostname).env("HOME", "/");
        command.env("KUBERNETES_SERVICE_HOST", "10.96.0.1").env("KUBERNETES_SERVICE_PORT", "443");
        Ok(Container { process: Process::spawn(&mut command), _root: root })
    }

    /// A file of /proc about it.
    pub fn proc(&self, file: &str) -> String {
        fs::read_to_string(format!("/proc/{}/{file}", self.process.pid())).unwrap_or_default()
    }

    /// A line of its `status`.
    pub fn status(&self, key: &str) -> String {
        let status = self.proc("status");
        let line = status.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':'));
        line.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
    }
}
