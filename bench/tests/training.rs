//! `compare train`, which `deploy/build` depends on.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const COMPARE: &str = env!("CARGO_BIN_EXE_compare");

/// Trains a stand-in that runs the real sidecar with these variables, and notes each exit.
fn train(folder: &Path, variables: &str) -> Output {
    let programs = std::env::var_os("ZEROSCALE_BIN_DIR").map(PathBuf::from);
    let sidecar = programs.unwrap_or_else(|| Path::new(COMPARE).with_file_name("")).join("queue-proxy");
    let sidecar = sidecar.canonicalize().expect("the sidecar is built, as by `tests/run --with-bench`");
    let script = format!(
        "#!/bin/sh\n{variables} '{}' &\ntrap 'kill $!; wait $!; echo $? >>\"$0.exits\"; exit' INT\nwait\n",
        sidecar.display()
    );
    let stand_in = folder.join("queue-proxy");
    std::fs::write(&stand_in, script).unwrap();
    std::fs::set_permissions(&stand_in, std::fs::Permissions::from_mode(0o755)).unwrap();
    Command::new(COMPARE).arg("train").env("ZEROSCALE_BIN_DIR", folder).output().unwrap()
}

#[test]
fn each_sidecar_exits_by_itself_and_a_failed_request_fails_the_training() {
    let folder = tempfile::tempdir().unwrap();
    let output = train(folder.path(), "");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(std::fs::read_to_string(folder.path().join("queue-proxy.exits")).unwrap(), "0\n".repeat(8));

    let output = train(folder.path(), "USER_PORT=1");
    assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains("http/1.1 50"), "{output:?}");
}
