//! Runs in private network and PID namespaces, so that ports are free and nothing outlives the run.

use anyhow::{Context, ensure};
use std::process::{Command, ExitCode, Stdio};

/// Hidden first argument of the run within.
pub(crate) const WORD: &str = "__apart";

/// As root; and as anybody where that is allowed.
const WAYS: [&[&str]; 2] = [
    &["--net", "--pid", "--fork", "--mount-proc", "--kill-child=KILL"],
    &["--user", "--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "--kill-child=KILL"],
];

pub(crate) fn is_possible() -> bool {
    WAYS.into_iter().any(works)
}

/// `unshare` and the first process of a PID namespace both ignore SIGINT and SIGTERM, so they are killed when we end.
fn unshare(way: &[&str]) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]).args(way);
    command
}

fn works(way: &[&str]) -> bool {
    let mut probe = unshare(way);
    probe.args(["ip", "link", "set", "lo", "up"]);
    probe.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    probe.status().is_ok_and(|status| status.success())
}

/// Runs this program again within.
pub(crate) fn run(arguments: &[String]) -> anyhow::Result<ExitCode> {
    let way = WAYS.into_iter().find(|way| works(way));
    let way = way.context("no network namespace can be made (it takes `unshare`, `setpriv` and `ip`)")?;
    // The interface has to be up before anything listens.
    let mut command = unshare(way);
    command.args(["sh", "-c", "ip link set lo up && exec \"$@\"", "sh"]);
    command.arg(crate::peers::myself()?).arg(WORD).args(arguments);
    let status = command.status()?;
    ensure!(status.code().is_some(), "ended with {status}");
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
