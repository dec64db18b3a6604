//! gRPC through the sidecar, with a stack that is not ours at both ends.

use serde_json::{Value, json};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tests::support::apps::{RealApp, grpc_client};
use tests::support::*;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The sidecar in front of a gRPC app, as for a container port named `h2c`.
fn proxied(changes: &[(&str, &str)]) -> Option<(RealApp, SidecarProcess)> {
    let app = RealApp::grpc()?;
    let program = SidecarProcess::start(app.address, changes);
    Some((app, program))
}

fn client(address: SocketAddr, scenario: &str) -> Process {
    Process::spawn(&mut grpc_client(address, scenario).expect("what runs the app runs the client"))
}

/// What a client has seen.
fn seen(address: SocketAddr, scenario: &str) -> Value {
    report(&client(address, scenario))
}

fn report(client: &Process) -> Value {
    serde_json::from_str(&client.take_line().unwrap()).expect("it says what it saw")
}

#[test]
#[ignore = "needs grpcio"]
fn unary_calls_and_streams_of_a_client() {
    let Some((_app, program)) = proxied(&[]) else { return };
    let unary = seen(program.main, "unary");
    assert_eq!((unary["good"].as_u64(), &unary["large"], &unary["empty"]), (Some(200), &true.into(), &true.into()));
    assert_eq!(seen(program.main, "parallel")["good"], 500);
    assert_eq!(seen(program.main, "client_stream")["sum"], 199 * 200 / 2);
}

#[test]
#[ignore = "needs grpcio"]
fn each_message_of_a_stream_is_passed_on_at_once() {
    let Some((_app, program)) = proxied(&[]) else { return };
    // The next message is sent only when the last has arrived, so one that is held back stops the stream.
    assert_eq!(seen(program.main, "server_stream"), json!({"code": "OK", "numbers": Vec::from_iter(0..10)}));
    assert_eq!(seen(program.main, "both_ways"), json!({"code": "OK", "good": 10}));
}

#[test]
#[ignore = "needs grpcio"]
fn a_status_of_the_app_arrives_with_and_without_messages_before_it() {
    let Some((_app, program)) = proxied(&[]) else { return };
    let refused = seen(program.main, "refused");
    assert_eq!(refused["code"], "FAILED_PRECONDITION");
    assert_eq!(refused["details"], "no: 100 % sure, señor");
    assert_eq!(refused["why"], "tests");
    let half = seen(program.main, "half");
    assert_eq!(half["messages"], json!(["one", "two"]));
    assert_eq!((&half["code"], &half["details"]), (&"DATA_LOSS".into(), &"the rest is lost".into()));
}

#[test]
#[ignore = "needs grpcio"]
fn a_deadline_reaches_the_app() {
    let Some((_app, program)) = proxied(&[]) else { return };
    let told = seen(program.main, "long_deadline")["told"][0].as_u64().expect("the app knows the deadline");
    // The deadline is an hour. gRPC rounds it up to three digits, and the client waits at most a minute for the app.
    assert!((3_540_000..=3_661_000).contains(&told), "{told}");
}

#[test]
#[ignore = "needs grpcio"]
fn a_deadline_ends_the_call_at_the_app() {
    let Some((_app, program)) = proxied(&[("CONTAINER_CONCURRENCY", "2")]) else { return };
    let ended = seen(program.main, "deadline");
    assert_eq!(ended["code"], "DEADLINE_EXCEEDED");
    assert_eq!(ended["app_saw"], true);
}

#[test]
#[ignore = "needs grpcio"]
fn a_cancelled_call_is_cancelled_at_the_app() {
    let Some((_app, program)) = proxied(&[("CONTAINER_CONCURRENCY", "2")]) else { return };
    assert_eq!(seen(program.main, "cancel"), json!({"silent": true, "streaming": true}));
}

#[test]
#[ignore = "needs grpcio"]
fn a_full_queue_gives_the_grpc_status_unavailable() {
    let changes = [("CONTAINER_CONCURRENCY", "1"), ("ZEROSCALE_QUEUE_DEPTH", "1")];
    let Some((_app, program)) = proxied(&changes) else { return };
    let ended = seen(program.main, "crowd");
    assert_eq!(ended["code"], "UNAVAILABLE");
    assert_eq!(ended["details"], "pending request queue full");
    assert_eq!((&ended["reason"], &ended["retry_after"]), (&"queue_full".into(), &"1".into()));
    assert_eq!(ended["others"], json!(["CANCELLED", "CANCELLED"]), "the others were unhurt");
}

#[test]
#[ignore = "needs grpcio"]
fn a_timeout_is_deadline_exceeded_and_a_dead_app_is_unavailable() {
    let Some((_app, program)) = proxied(&[("REVISION_TIMEOUT_SECONDS", "1")]) else { return };
    let ended = seen(program.main, "hang");
    assert_eq!((&ended["code"], &ended["reason"]), (&"DEADLINE_EXCEEDED".into(), &"total_timeout".into()), "{ended}");
    assert_eq!(ended["details"], "request timeout");
    let down = SidecarProcess::start((Ipv4Addr::LOCALHOST, 1).into(), &[("ZEROSCALE_CONNECT_RETRY", "0s")]);
    let ended = seen(down.main, "refused");
    assert_eq!((&ended["code"], &ended["reason"]), (&"UNAVAILABLE".into(), &"connect_failed".into()), "{ended}");
}

#[tokio::test(start_paused = true)]
#[ignore = "needs grpcio"]
async fn a_stream_that_is_cut_does_not_look_whole() {
    pace_clock();
    let Some(app) = RealApp::grpc() else { return };
    let sidecar = TestSidecar::with(app.address, 0, |config| config.timeouts.total = Duration::from_secs(1)).await;
    let client = Arc::new(client(sidecar.address, "stream_until_cut"));
    let running = client.clone();
    // Paused time stands still during a blocking task, so the timeout cannot overtake the client or the app.
    spawn_blocking(move || running.take_line()).await.unwrap().expect("it has three messages");
    sleep(Duration::from_millis(1100)).await;
    let cut = spawn_blocking(move || report(&client)).await.unwrap();
    assert_eq!((&cut["code"], &cut["reason"]), (&"DEADLINE_EXCEEDED".into(), &"total_timeout".into()), "{cut}");
    assert_eq!(cut["lengths"], json!([50]), "whole messages and nothing of ours among them");
    assert_eq!(cut["messages"], 3);
}

#[tokio::test]
#[ignore = "needs grpcio"]
async fn a_stream_that_runs_outlives_the_drain_and_later_calls_are_served_or_may_be_tried_again() {
    let Some((_app, program)) = proxied(&[("ZEROSCALE_DRAIN_SETTLE", "0s"), SidecarProcess::LEASE_PORT]) else {
        return;
    };
    let client = client(program.main, "drain");
    assert_eq!(client.take_line().unwrap(), "running");
    program.lease("1h").await;
    program.begin_drain().await;
    client.write_line("the quiet period has begun").unwrap();
    assert_eq!(client.take_line().unwrap(), "OK", "a call is served in the quiet period");
    program.lease("0").await;
    until_closed(program.main).await;
    client.write_line("the port is closed").unwrap();
    let seen = report(&client);
    assert_eq!(program.exit_code().await, 0);
    assert_eq!((&seen["stream"]["code"], &seen["stream"]["messages"]), (&"OK".into(), &10.into()));
    let late: Vec<&str> = seen["late"].as_array().expect("a list").iter().filter_map(Value::as_str).collect();
    assert!(late.iter().all(|&code| code == "OK" || code == "UNAVAILABLE"), "{late:?}");
}
