//! `compare train`, which `deploy/build` depends on.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const COMPARE: &str = env!("CARGO_BIN_EXE_compare");
/// How many sidecars a whole training starts, one after another.
const SIDECARS: usize = 8;

fn programs() -> PathBuf {
    std::env::var_os("ZEROSCALE_BIN_DIR").map_or_else(|| Path::new(COMPARE).with_file_name(""), PathBuf::from)
}

/// Trains a stand-in that runs the real sidecar with these variables, and notes each exit.
fn train(folder: &Path, variables: &str) -> Command {
    let sidecar = programs().join("queue-proxy").canonicalize().expect("the sidecar is built, as by `.ci/run`");
    let script = format!(
        "#!/bin/sh\n{variables} '{}' &\ntrap 'kill $!; wait $!; echo $? >>\"$0.exits\"; exit' INT\nwait\n",
        sidecar.display()
    );
    let stand_in = folder.join("queue-proxy");
    std::fs::write(&stand_in, script).unwrap();
    std::fs::set_permissions(&stand_in, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = Command::new(COMPARE);
    command.args(["train", "queue-proxy"]).env("ZEROSCALE_BIN_DIR", folder);
    command
}

#[test]
fn each_sidecar_exits_by_itself_and_a_failed_request_fails_the_training() {
    let folder = tempfile::tempdir().unwrap();
    let output = train(folder.path(), "").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(std::fs::read_to_string(folder.path().join("queue-proxy.exits")).unwrap(), "0\n".repeat(SIDECARS));

    let output = train(folder.path(), "USER_PORT=1").output().unwrap();
    assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains("http/1.1 50"), "{output:?}");
}

#[test]
fn nothing_goes_on_after_the_command_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    let exits = folder.path().join("queue-proxy.exits");
    let mut training = train(folder.path(), "").stderr(Stdio::piped()).spawn().unwrap();
    while !exits.exists() {
        assert_eq!(training.try_wait().unwrap(), None);
        std::thread::sleep(Duration::from_millis(10));
    }
    training.kill().unwrap();
    // The run inside the namespaces shares the pipe, so this also waits for that run.
    let output = training.wait_with_output().unwrap();
    assert!(std::fs::read_to_string(exits).unwrap().lines().count() < SIDECARS, "{output:?}");
}

#[test]
fn the_activator_and_zeroscale_serve_their_training() {
    let mut training = Command::new(COMPARE);
    let output =
        training.args(["train", "activator", "zeroscale"]).env("ZEROSCALE_BIN_DIR", programs()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
