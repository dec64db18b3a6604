//! Startup: invalid settings, ports in use and exit codes.

use std::net::TcpListener;
use tests::support::*;

#[test]
fn every_invalid_setting_is_named_and_the_exit_code_is_1() {
    let changes = [
        ("REVISION_TIMEOUT_SECONDS", "ten"),
        ("SERVING_READINESS_PROBE", "nonsense"),
        ("OBSERVABILITY_CONFIG", "{"),
        ("ZEROSCALE_DRAIN_SETTLE", "soon"),
    ];
    let (code, lines) = SidecarProcess::run(&changes, &["CONTAINER_CONCURRENCY", "USER_PORT"]);
    assert_eq!(code, 1);
    for missing in ["CONTAINER_CONCURRENCY", "USER_PORT"] {
        assert!(lines.contains(&format!("required key {missing} missing value")), "{lines:?}");
    }
    for (name, _) in changes {
        assert_eq!(lines.iter().filter(|line| line.contains(name)).count(), 1, "{name}: {lines:?}");
    }
    assert_eq!(lines.len(), 6, "nothing else is said: {lines:?}");
}

#[test]
fn a_port_that_is_taken_ends_it_with_1() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    for name in ["QUEUE_SERVING_PORT", "ZEROSCALE_ADMIN_PORT", "ZEROSCALE_METRICS_PORT"] {
        let (code, lines) = SidecarProcess::run(&[(name, &port)], &[]);
        assert_eq!(code, 1, "{name}: {lines:?}");
        let told = lines.iter().find(|line| line.contains("Failed to bring up queue-proxy, shutting down."));
        assert!(told.is_some_and(|line| line.contains(&port)), "{name}: {lines:?}");
    }
}

#[tokio::test]
async fn requests_are_served_as_soon_as_it_has_started() {
    let program = SidecarProcess::start(App::start().await.address, &[]);
    assert_ok(&mut send(program.main, GET).await).await;
}

#[tokio::test]
async fn the_second_signal_ends_it_at_once_with_1() {
    let app = listen(|_| async {}).await;
    let program = SidecarProcess::start(app, &[("ZEROSCALE_DRAIN_SETTLE", "1h")]);
    program.begin_drain().await;
    assert!(program.is_running());
    program.terminate();
    assert_eq!(program.exit_code().await, 1);
}
