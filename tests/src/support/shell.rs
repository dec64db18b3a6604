//! Runs a page's commands as a user would paste them.

use super::{binaries, repository};
use std::process::Command;

/// The network namespace frees port 8080, and the PID namespace stops whatever a failure leaves running.
const UNSHARE: [&str; 6] = ["unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"];

/// The variables that `rustc` needs when rustup provides it.
const KEPT: [&str; 4] = ["HOME", "RUSTUP_HOME", "RUSTUP_TOOLCHAIN", "CARGO_HOME"];

pub fn is_available() -> bool {
    isolated("type curl python3").output().unwrap().status.success()
}

/// Runs `script` in the repository with the built `zeroscale`, and checks that it prints `expected` in order.
pub fn assert_prints(script: &str, expected: &[&str]) {
    let zeroscale = binaries::zeroscale().unwrap();
    let scratch = tempfile::tempdir().unwrap();
    let output = isolated(script)
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| KEPT.iter().any(|kept| name == kept)))
        .env("PATH", format!("{}:{}", zeroscale.parent().unwrap().display(), std::env::var("PATH").unwrap()))
        .envs(["TMPDIR", "XDG_STATE_HOME"].map(|name| (name, scratch.path())))
        .current_dir(repository())
        .output()
        .unwrap();

    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}\n{stdout}\n{stderr}", output.status);
    assert!(!stderr.contains("has no effect"), "{stderr}");
    let mut rest = &*stdout;
    for text in expected {
        let Some((_, after)) = rest.split_once(text) else {
            panic!("no {text:?} in its place in:\n{stdout}\n{stderr}")
        };
        rest = after;
    }
}

/// A shell that traces its commands and stops at the first failure.
fn isolated(script: &str) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--signal=KILL", "180"]).args(UNSHARE).args(["bash", "-euxo", "pipefail", "-c"]);
    command.arg(format!("ip link set lo up\n{script}"));
    command
}
