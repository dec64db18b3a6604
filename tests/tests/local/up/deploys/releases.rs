//! `release-command` runs once for each deploy.

use super::*;
use crate::support::until_logged;

/// Its release command runs until the file `go` exists.
fn gated(version: &str) -> Value {
    let command = "echo begin $V >> releases; until test -e go; do sleep 0.02; done; echo end $V >> releases";
    app(version, json!({"release-command": command}))
}

#[tokio::test]
async fn it_runs_for_a_new_revision_and_a_restart_but_for_no_wake_up_or_restart_of_zeroscale() {
    let mut host = Host::new().await;
    host.deploy("web", with_release("v1")).await;
    assert!(host.output("logs web").await.contains("web-00001-release | migrating to v1"));
    host.output("sleep web").await;
    host.output("rollout-status web").await;
    host.deploy("web", app("v1", json!({"release-command": RELEASE, "sleep-after": "2h"}))).await;
    for signal in [Signal::TERM, Signal::KILL] {
        host.restart(signal).await;
        assert_eq!(host.version("web").await, "v1");
    }
    assert_eq!(host.releases(), ["web v1"]);

    let process = host.process("web").await;
    host.output("restart web").await;
    assert_ne!(host.process("web").await, process);
    host.output("sleep web").await;
    assert_eq!(host.output("restart web").await, "web is asleep\n");
    assert_eq!(host.releases(), ["web v1"; 3]);

    // A start that is tried again has had its release.
    host.fail("web", with_release("crash")).await;
    host.restart(Signal::KILL).await;
    host.error("rollout-status web").await;
    assert_eq!(host.releases()[3..], ["web crash"]);
}

#[tokio::test]
async fn the_old_copy_serves_meanwhile_and_stays_if_it_fails() {
    let host = Host::new().await;
    host.deploy("web", app("v1", json!({}))).await;
    let process = host.process("web").await;
    let load = Load::on(host.address, "web");
    host.save("web", with_release("unmigrated"));
    until_logged(host.instance(), "exited with code 1").await;
    // The first to ask learns of the failure, and the second tries again.
    for runs in [1, 2] {
        let error = host.error("rollout-status web").await;
        assert!(error.contains("the release command") && error.contains("| migrating to unmigrated"), "{error}");
        assert_eq!(host.releases().len(), runs);
    }
    host.error("restart web").await;
    let endless = json!({"release-command": "sleep 1000", "start-timeout": "1s"});
    assert!(host.fail("web", app("v2", endless)).await.contains("did not end within 1s"));
    assert!(host.fail("web", app("v2", json!({"release-command": "read answer;"}))).await.contains("code 1"));

    host.save("web", gated("v2"));
    until_status_has(host.instance(), "its release command runs").await;
    assert_eq!(host.process("web").await, process);
    host.write("go", "");
    host.output("rollout-status web").await;
    assert_eq!(host.version("web").await, "v2");
    load.finish().await;
}

#[tokio::test]
async fn a_new_app_starts_only_after_it_and_a_later_edit_lets_it_finish() {
    let host = Host::new().await;
    host.fail("web", with_release("unmigrated")).await;
    assert_eq!(post(host.address, "web", "/").await.reason(), Some("start_failed"));
    assert!(host.error("wake web").await.contains("the release command"));

    host.save("web", gated("v1"));
    until("it has begun", || host.releases().len() == 2).await;
    let held = tokio::spawn(text(host.address, "web"));
    host.instance().until_status("the request is held", |status| status.held() == 1).await.unwrap();
    host.save("web", gated("v2"));
    until_status_has(host.instance(), "web-00003").await;
    assert!(!host.instance().output().contains("pod starting"));
    host.write("go", "");
    assert!(held.await.unwrap().starts_with("v2 "));
    assert_eq!(host.releases()[1..], ["begin v1", "end v1", "begin v2", "end v2"]);
}

#[tokio::test]
async fn one_that_the_end_of_zeroscale_has_cut_short_runs_again() {
    let mut host = Host::new().await;
    host.deploy("web", app("v1", json!({}))).await;
    host.save("web", gated("v2"));
    for (runs, signal) in [(1, Signal::TERM), (2, Signal::KILL)] {
        until("it has begun", || host.releases().len() == runs).await;
        host.restart(signal).await;
        assert_eq!(host.version("web").await, "v1");
    }
    host.write("go", "");
    host.output("rollout-status web").await;
    assert_eq!(host.releases(), ["begin v2", "begin v2", "begin v2", "end v2"]);
}

#[tokio::test]
async fn it_finds_its_dependencies_running() {
    let host = Host::new().await;
    let port = free_port();
    let server = format!("python3 -m http.server --bind 127.0.0.1 {port}");
    let web = |version| {
        let connect = format!("import socket; socket.create_connection(('127.0.0.1', {port}))");
        app(version, json!({"needs": "db", "release-command": ["python3", "-S", "-c", connect]}))
    };
    host.save("db", json!({"command": server, "worker": true, "app-port": port}));
    host.deploy("web", web("v1")).await;
    host.output("sleep web").await;
    host.instance().until_zero().await.unwrap();
    host.deploy("web", web("v2")).await;
}
