//! `why` against the autoscaler program: current and past decisions, also after a restart.

use crate::support::{three_pods, write_state};
use autoscaler::diagnostics::why::time::rfc3339;
use autoscaler::scaler::state;
use model::moment::Moment;
use serde_json::Value;
use std::net::SocketAddr;
use std::process::Command;
use tests::support::*;

/// `zeroscale why ARGUMENTS --admin ADDRESS`: exit code, and both outputs.
fn why(admin: SocketAddr, arguments: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(binaries::zeroscale().unwrap());
    let done = command.arg("why").args(arguments).args(["--admin", &admin.to_string()]).output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (done.status.code(), text(done.stdout), text(done.stderr))
}

fn json(admin: SocketAddr, arguments: &[&str]) -> Value {
    let arguments: Vec<&str> = arguments.iter().copied().chain(["--json"]).collect();
    let (code, shown, faults) = why(admin, &arguments);
    assert_eq!(code, Some(0), "{faults}");
    serde_json::from_str::<Value>(&shown).unwrap()[0].take()
}

/// What is told once so many pods are ordered.
fn when_wanted(admin: SocketAddr, pods: u32) -> Value {
    poll_blocking(TIMEOUT, || json(admin, &["rev"]), |report| report["decision"]["wanted"] == pods).unwrap()
}

fn moment(seconds: &Value) -> Moment {
    Moment::from_unix_millis((seconds.as_f64().unwrap() * 1000.0).ceil() as i64)
}

/// Three ready pods of target 10, at most `max`.
fn put_world(files: &PlatformFiles, max: u32) {
    let settings = format!("  scale: {{target: 10, targetUtilizationPercentage: 100, max: {max}}}\n");
    files.publish(&settings, &three_pods());
}

#[tokio::test]
async fn why_explains_current_and_past_decisions_across_restarts() {
    // Built before the clock runs.
    binaries::zeroscale().unwrap();
    let files = PlatformFiles::default();
    let path = files.path("state.json");
    put_world(&files, 0);
    write_state(&path);
    let start = || AutoscalerProcess::start(&files, &["--state", &path, "--history-mib-max", "8"], &[]);

    let autoscaler = start();
    let admin = autoscaler.port("admin");
    poll_blocking(TIMEOUT, || why(admin, &["rev"]), |(code, ..)| *code == Some(0)).unwrap();
    let three = when_wanted(admin, 3);
    let samples = three["inputs"]["stable"]["samples"].as_array().unwrap();
    assert!(samples.len() == 60 && samples.contains(&Value::from(25.0)), "{three:#}");
    assert_eq!(
        (&three["decision"]["load"]["wish_stable"], &three["decision"]["load"]["target"]),
        (&3.0.into(), &10.0.into())
    );
    assert!(!three["changes"]["list"].as_array().unwrap().is_empty(), "{three:#}");
    let then = rfc3339(moment(&three["decision"]["from"]));

    // A limit, and the setting behind it by name.
    put_world(&files, 2);
    let two = when_wanted(admin, 2);
    let limits = two["decision"]["limits"].as_array().unwrap();
    let limit = limits.iter().find(|limit| limit["limit"] == "max-scale").unwrap_or_else(|| panic!("{two:#}"));
    assert_eq!((&limit["from"], &limit["to"], &limit["setting"]["value"]), (&3.into(), &2.into(), &"2".into()));
    let (_, shown, _) = why(admin, &["rev"]);
    assert!(
        shown.lines().map(str::trim).collect::<Vec<_>>().join("\n").contains(
            "max-scale 3 -> 2: the maximum number of pods\nmax-scale = 2\n\
             set by: annotation, config-autoscaler, --max-scale, scale.max"
        ),
        "{shown}"
    );

    // Killed once that is in the file.
    let history = state::history_of(path.as_ref());
    let read = async || std::fs::read_to_string(&history).unwrap_or_default();
    poll(TIMEOUT, read, |text| text.contains("\"max-scale\",3,2")).await.unwrap();
    drop(autoscaler);
    // Then ended in order.
    for round in 0..2 {
        let autoscaler = start();
        let admin = autoscaler.port("admin");
        poll_blocking(TIMEOUT, || why(admin, &["rev"]), |(code, ..)| *code == Some(0)).unwrap();
        let old = json(admin, &["default/rev", "--at", &then]);
        assert_eq!((&old["decision"]["wanted"], &old["after"]["wanted"]), (&3.into(), &2.into()), "{round}: {old:#}");
        assert_eq!(old["history_since"], three["history_since"], "{round}");
        assert_eq!(when_wanted(admin, 2)["history_since"], three["history_since"], "{round}");

        let (code, _, faults) = why(admin, &["rev", "--at", "-3h"]);
        assert!(code == Some(1) && faults.contains("the history of default/rev begins at "), "{faults}");
        let (code, _, faults) = why(admin, &["ref"]);
        assert!(code == Some(1) && faults.contains("is named `ref`; did you mean rev"), "{faults}");
        autoscaler.assert_stops().await;
    }

    std::fs::write(&history, "{}").unwrap();
    let autoscaler = start();
    autoscaler.port("admin");
    autoscaler.logged("invalid history file").await;
    autoscaler.assert_stops().await;
    assert!(std::fs::read_to_string(&history).unwrap().starts_with("{\"zeroscale_history\":1}\n"));
}
