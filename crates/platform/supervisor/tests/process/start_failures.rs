//! Reporting and retrying failed starts.

use crate::support::{Harness, apps, command, config_for, http_check, links_without_sidecars};
use model::service::{PodState, StartFailure, StartFailureKind};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;
use supervisor::config::Config;

async fn start_failure(harness: &Harness) -> StartFailure {
    let view = harness.until("a failed start", |view| view.start_failure.is_some()).await;
    view.start_failure.clone().unwrap()
}

/// Waits for an attempt that got as far as `text`, because an earlier one may time out while the app still starts.
async fn start_failure_with(harness: &Harness, text: &str) -> StartFailure {
    let view = harness.until(text, |view| view.start_failure.as_ref().is_some_and(|it| it.text.contains(text))).await;
    view.start_failure.clone().unwrap()
}

fn quick(config: &mut Config) {
    config.backoff.first = Duration::from_millis(5);
    config.backoff.cap = Duration::from_millis(40);
}

#[tokio::test]
async fn a_missing_command_is_reported_at_once() {
    let harness = Harness::start(command(&["no-such-command-here", "--port={port}"]));
    for _ in 0..2 {
        harness.want(1).await;
        let start_failure = start_failure(&harness).await;
        assert!(!start_failure.text.contains("in a row"), "the first failure counts: {}", start_failure.text);
        assert_eq!(start_failure.kind, StartFailureKind::StartFailed);
        assert!(start_failure.text.contains("`no-such-command-here --port="), "{}", start_failure.text);
        assert!(start_failure.text.contains("No such file"), "{}", start_failure.text);
        assert_eq!(harness.view().pods[0].state, PodState::Starting);
        harness.want(0).await;
        let after = harness.until("no failed start at zero", |view| view.start_failure.is_none()).await;
        assert_eq!(after.ready_pods().count(), 0);
        harness.until_ready(0).await;
    }
    harness.end().await;
}

#[tokio::test]
async fn a_spawn_failure_reports_its_cause() {
    let dir = tempfile::tempdir().unwrap();
    let script = |name: &str, text: &str, mode: u32| {
        let file = dir.path().join(name);
        std::fs::write(&file, text).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
        file.to_str().unwrap().to_owned()
    };
    let plain = script("plain", "#!/bin/sh\n", 0o644);
    let headless = script("headless", "#!/no/such/interpreter\n", 0o755);
    let cases = [(plain, "Permission denied"), (headless, "its interpreter does not")];
    for (program, reason) in cases {
        let harness = Harness::start(command(&[&program]));
        harness.want(1).await;
        let text = start_failure(&harness).await.text;
        assert!(text.contains(&program) && text.contains(reason), "{text}");
        harness.end().await;
    }
    let harness = Harness::with(command(&["true"]), |config| {
        config.apps[0].cwd = Some("/no/such/folder".into());
    });
    harness.want(1).await;
    let text = start_failure(&harness).await.text;
    assert!(text.contains("no directory /no/such/folder"), "{text}");
    harness.end().await;
    let long = "x".repeat(200_000);
    let harness = Harness::start(command(&["true", &long]));
    harness.want(1).await;
    let text = start_failure(&harness).await.text;
    assert!(text.contains("more than 163840"), "{text}");
    harness.end().await;
}

#[tokio::test]
async fn three_crashes_in_a_row_are_reported_with_the_last_stderr_line() {
    let app = command(&["sh", "-c", "echo first >&2; echo cannot find my database >&2; exit 7"]);
    let harness = Harness::with(app, quick);
    harness.want(1).await;
    let start_failure = start_failure(&harness).await;
    println!("{}", start_failure.text);
    assert_eq!(start_failure.kind, StartFailureKind::StartFailed);
    for part in ["`sh -c ", "exited with code 7", "cannot find my database", "3 times in a row"] {
        assert!(start_failure.text.contains(part), "{part} not in {}", start_failure.text);
    }
    let later = harness
        .until("further attempts", |view| {
            view.start_failure.as_ref().is_some_and(|failure| failure.text.contains("(5 times"))
        })
        .await;
    assert_eq!(later.start_failure.as_ref().map(|later| later.since), Some(start_failure.since));
    harness.end().await;
}

#[tokio::test]
async fn a_signal_is_reported_by_name() {
    let harness = Harness::with(command(&["sh", "-c", "kill -SEGV $$"]), quick);
    harness.want(1).await;
    let text = start_failure(&harness).await.text;
    assert!(text.contains("signal 11 (SEGV)"), "{text}");
    harness.end().await;
}

#[tokio::test]
async fn an_app_that_never_listens_is_stopped_and_tried_again() {
    let app =
        apps::python(r#"note_pid("pid"); print("still warming up", file=sys.stderr, flush=True); time.sleep(1000)"#);
    let harness = Harness::with(app, |config| {
        quick(config);
        config.apps[0].start_timeout = Duration::from_secs(2);
    });
    harness.want(1).await;
    let pid = harness.pid_in("pid").await;
    let start_failure = start_failure_with(&harness, "still warming up").await;
    println!("{}", start_failure.text);
    assert_eq!(start_failure.kind, StartFailureKind::StartTimeout);
    for part in ["did not open port", "within 2s", "refused"] {
        assert!(start_failure.text.contains(part), "{part} not in {}", start_failure.text);
    }
    apps::until_gone(&[pid]).await;
    let file = harness.dir.path().join("pid");
    crate::support::eventually("another attempt", || {
        std::fs::read_to_string(&file).is_ok_and(|text| text != pid.to_string())
    })
    .await;
    harness.end().await;
}

#[tokio::test]
async fn a_failing_http_probe_is_reported_with_its_status() {
    let app = apps::python(
        r#"
server = listen()
while True:
    connection, _ = server.accept()
    connection.recv(4096)
    connection.sendall(b"HTTP/1.1 503 Not now\r\n\r\n")
    connection.close()
"#,
    );
    let harness = Harness::with(app, |config| {
        config.apps[0].readiness = http_check("/ready");
        config.apps[0].start_timeout = Duration::from_secs(2);
    });
    harness.want(1).await;
    let text = start_failure_with(&harness, "status 503").await.text;
    assert!(text.contains("GET /ready"), "{text}");
    harness.end().await;
}

#[tokio::test]
async fn a_fixed_app_starts_without_a_new_order() {
    let harness = Harness::with(command(&["./app", "{port}"]), quick);
    harness.want(1).await;
    start_failure(&harness).await;
    let program = apps::plain();
    let quoted: Vec<String> = program[..program.len() - 1]
        .iter()
        .map(|word| format!("'{}'", word.to_str().unwrap().replace('\'', r"'\''")))
        .collect();
    let file = harness.dir.path().join("app.new");
    std::fs::write(&file, format!("#!/bin/sh\nexec {} \"$1\"\n", quoted.join(" "))).unwrap();
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::rename(&file, harness.dir.path().join("app")).unwrap();
    harness.until_ready(1).await;
    assert_eq!(harness.view().start_failure, None);
    harness.end().await;
}

#[tokio::test]
async fn an_invalid_configuration_is_rejected() {
    let cases: [fn(&mut Config); 4] = [
        |config| config.apps[0].command.clear(),
        |config| config.apps.push(config.apps[0].clone()),
        |config| config.apps[0].readiness = http_check("a b"),
        |config| config.reaper.program = "/no/such/reaper".into(),
    ];
    for change in cases {
        let mut config = config_for(command(&["true"]));
        change(&mut config);
        let shutdown = tokio_util::sync::CancellationToken::new();
        let error = supervisor::setup::start(config, links_without_sidecars(), shutdown).unwrap_err();
        println!("{error}");
    }
}

#[tokio::test]
async fn without_sidecars_no_pod_becomes_ready() {
    let mut config = config_for(apps::plain());
    config.apps[0].initial = 1;
    let shutdown = tokio_util::sync::CancellationToken::new();
    let (mut platform, _control) =
        supervisor::setup::start(config, links_without_sidecars(), shutdown.clone()).unwrap();
    let seen = platform.snapshots.wait_for(|world| world.revisions[&crate::support::web()].start_failure.is_some());
    let world = tokio::time::timeout(crate::support::DEADLINE, seen).await.unwrap().unwrap().clone();
    let view = &world.revisions[&crate::support::web()];
    assert!(view.start_failure.as_ref().unwrap().text.contains("sidecar"), "{:?}", view.start_failure);
    assert_eq!(view.pods[0].state, PodState::Starting);
    shutdown.cancel();
    platform.ended.await.unwrap();
}
