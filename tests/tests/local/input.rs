//! Flags as people type them, and messages that say what to change.

use crate::support::{body, python};
use std::process::Command;
use tests::support::local::Instance;
use tests::support::local::instance::run_to_end;
use tests::support::*;

#[test]
fn every_program_has_help_and_a_version() {
    for binary in [binaries::zeroscale(), binaries::queue_proxy(), binaries::activator(), binaries::autoscaler()] {
        let binary = binary.unwrap();
        let name = binary.file_name().unwrap().to_str().unwrap();
        let printed = |flag| {
            let output = Command::new(&binary).env_clear().arg(flag).output().unwrap();
            assert!(output.status.success(), "{name} {flag}");
            String::from_utf8(output.stdout).unwrap()
        };
        assert_eq!(printed("--version"), format!("{name} {}\n", env!("CARGO_PKG_VERSION")));
        assert!(printed("--help").contains(name));
    }
}

#[tokio::test]
async fn typed_flags_take_effect_and_status_and_why_report_them() {
    let flags = "--name app --metric RPS --max-scale 10 --target 3 --target-utilization-percentage 70%";
    let instance = Instance::listen(flags, &python("serve(listen())"), "0").await.unwrap();
    assert!(instance.address.ip().is_loopback());
    body(&instance, "/").await;
    let printed = |command| {
        let mut zeroscale = Command::new(binaries::zeroscale().unwrap());
        let output = zeroscale.args([command, "app"]).env("XDG_RUNTIME_DIR", instance.file("")).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    wait_for("a decision", async || printed("status").contains("target 2.1 = 1 pod")).await.unwrap();
    let (status, why) = (printed("status"), printed("why"));
    assert!(status.contains("rps") && !status.contains("1 pods"), "{status}");
    assert_eq!(why.matches("no requests for").count(), 1, "{why}");
}

#[tokio::test]
async fn a_conflict_with_app_port_names_the_flag_to_change() {
    for (flag, value) in [("--max-scale", "2"), ("--listen", "3000")] {
        let ended = run_to_end(&["run", "--app-port", "3000", flag, value, "--", "true"]).await.unwrap();
        assert!(ended.code == Some(64) && ended.stderr.contains(flag), "{ended:?}");
    }
}

#[test]
fn a_port_in_use_names_its_setting() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let arguments = ["--snapshots=w", "--orders=o", "--stats-listen", &taken.local_addr().unwrap().to_string()];
    let output = Command::new(binaries::autoscaler().unwrap()).args(arguments).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("set --stats-listen or ZEROSCALE_STATS_LISTEN"));
}
