//! The README's local commands work when they are pasted in order.

use crate::page::Page;
use crate::repository;
use std::process::Command;
use tests::support::binaries;

/// The network namespace frees port 8080, and the PID namespace stops whatever a failure leaves running.
const UNSHARE: [&str; 6] = ["unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"];

/// The test runs the program that is already built instead.
const BUILD_AND_RUN: &str = "cargo run --locked --profile quick -p zeroscale --";

#[test]
fn the_local_commands_work_as_pasted() {
    if !isolated_shell("type curl python3").output().unwrap().status.success() {
        return tests::skip("needs curl, python3, ip and permission to create namespaces");
    }
    let script = Page::read(&repository().join("README.md")).script;
    assert!(script.starts_with(BUILD_AND_RUN), "the main command comes first:\n{script}");
    let script = script.replace(BUILD_AND_RUN, "zeroscale");
    let zeroscale = binaries::zeroscale().unwrap();
    let scratch = tempfile::tempdir().unwrap();

    // `wait` checks that the README stops its background service, and that it exits cleanly.
    let output = isolated_shell(&format!("{script}wait $!"))
        .env_clear()
        .env("PATH", format!("{}:{}", zeroscale.parent().unwrap().display(), std::env::var("PATH").unwrap()))
        .env("TMPDIR", scratch.path())
        .current_dir(repository())
        .output()
        .unwrap();

    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{}\n{stdout}\n{stderr}", output.status);
    for expected in [" requests, 0 lost", "Hello from zero", "default/hello-00001", "Hello from front-", "pod-seconds"]
    {
        assert!(stdout.contains(expected), "no {expected:?} in:\n{stdout}\n{stderr}");
    }
}

/// A shell that traces its commands and stops at the first failure.
fn isolated_shell(script: &str) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--signal=KILL", "180"]).args(UNSHARE).args(["bash", "-euxo", "pipefail", "-c"]);
    command.arg(format!("ip link set lo up\n{script}"));
    command
}
