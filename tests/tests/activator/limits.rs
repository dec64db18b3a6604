//! Queue limits and timeouts, and the response that each produces.

use model::compat::Compat;
use model::service::{Path, PodState, StartFailure, StartFailureKind};
use runtime::net::fds::Budget;
use std::time::Duration;
use tests::support::wire::frames;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep, timeout};

/// Stands for a second, so that the tests end sooner.
const SECOND: Duration = Duration::from_millis(200);

/// The margin between the app's response and the timeout.
const STEP: Duration = Duration::from_millis(600);

/// An app that takes two steps to respond; its sidecar's first-byte timeout is three.
async fn slow_pod(compat: Compat) -> TestSidecar {
    TestSidecar::with(App::slow(2 * STEP).await.address, 1, |config| {
        config.timeouts.response_start = Some(3 * STEP);
        config.compat = compat;
    })
    .await
}

async fn started_late(
    change: impl FnOnce(&mut activator::config::Config),
    compat: Compat,
) -> (String, Duration, TestActivator) {
    let pod = slow_pod(compat).await;
    let mut activator = TestActivator::with(1, change).await;
    activator.spec.timeouts.response_start = Some(3 * STEP);
    activator.publish(&[], Path::Activator, None).await;
    let began = Instant::now();
    let mut client = send(activator.address, GET).await;
    until("it is held", || activator.held() == 1).await;
    sleep(2 * STEP).await;
    activator.ready(&[("p", pod.address)]).await;
    let response = read_until(&mut client, "\r\n\r\n").await;
    (response, began.elapsed(), activator)
}

#[tokio::test(start_paused = true)]
async fn a_cold_start_does_not_count_towards_the_apps_timeouts() {
    pace_clock();
    let (response, took, _bench) = started_late(|_| {}, Compat::Better).await;
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(took >= 4 * STEP, "{took:?}");
    let timing = response.lines().find_map(|line| line.strip_prefix("server-timing: ")).expect("phases are shown");
    let phases: Vec<(&str, f64)> = timing
        .split(", ")
        .map(|part| part.split_once(";dur=").map(|(name, span)| (name, span.parse().unwrap())).unwrap())
        .collect();
    let names: Vec<&str> = phases.iter().map(|phase| phase.0).collect();
    let all = ["wake_signal", "wake_order", "wake_start", "wake_ready", "wake_connect", "wake_first_byte"];
    assert_eq!(names, all);
    let answered = phases[5].1;
    assert!((1200.0..6200.0).contains(&answered), "the app took two steps: {timing}");
    let total: f64 = phases.iter().map(|phase| phase.1).sum();
    assert!(total / 1000.0 <= took.as_secs_f64(), "no more than the client saw: {timing}, {took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_cold_start_counts_towards_timeouts_in_strict_mode_or_with_charge_wait() {
    pace_clock();
    let strict = started_late(|config| config.compat = Compat::Strict, Compat::Strict).await;
    let alone = started_late(|config| config.charge_wait = true, Compat::Better).await;
    for (response, took, _bench) in [&strict, &alone] {
        assert!(response.starts_with("HTTP/1.1 504"), "{response}");
        assert!(response.contains("x-zeroscale-reason: first_byte_timeout"), "{response}");
        assert!(*took >= 3 * STEP, "{took:?}");
    }
    assert!(read_to_text(&strict.0).is_some_and(|text| text.starts_with("activator request timeout")), "{}", strict.0);
}

fn read_to_text(response: &str) -> Option<&str> {
    response.split_once("\r\n\r\n").map(|parts| parts.1)
}

#[tokio::test]
async fn each_timeout_has_its_own_reason() {
    let (app, pod) = TestSidecar::gated(1).await;
    let mut activator = TestActivator::with(1, |config| config.wait_max = SECOND).await;
    let wait = read_until(&mut send(activator.address, GET).await, "wait limit\n").await;
    assert!(wait.contains("wait_timeout") && wait.contains("no instance became ready within"), "{wait}");
    // The sidecar in this test has none of these limits: ours fire, a little later.
    for name in ["first_byte_timeout", "total_timeout", "idle_timeout"] {
        activator.spec.timeouts = fixtures::LONG_TIMEOUTS;
        match name {
            "first_byte_timeout" => activator.spec.timeouts.response_start = Some(SECOND),
            "idle_timeout" => activator.spec.timeouts.idle = Some(SECOND),
            _ => activator.spec.timeouts.total = SECOND,
        }
        activator.ready(&[("p", pod.address)]).await;
        let response = read_until(&mut send(activator.address, GET).await, "timeout").await;
        assert!(response.starts_with("HTTP/1.1 504") && response.contains(name), "{name}: {response}");
        until("the slot is free", || activator.in_flight() == 0).await;
        app.release_all();
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_estimates_the_remaining_start_time() {
    pace_clock();
    let (app, pod) = TestSidecar::gated(1).await;
    let activator = TestActivator::with(1, |config| config.held_per_revision_max = 1).await;
    let refused = async || read_until(&mut send(activator.address, GET).await, "full\n").await;
    // A first wake-up of more than a second.
    let mut first = send(activator.address, GET).await;
    until("it is held", || activator.held() == 1).await;
    assert!(refused().await.contains("retry-after: 1\r\n"));
    sleep(Duration::from_millis(1500)).await;
    assert!(refused().await.contains("retry-after: 2\r\n"), "longer than ever: as long again");
    app.release();
    activator.ready(&[("p", pod.address)]).await;
    assert_ok(&mut first).await;
    // The next one is expected to take as long.
    activator.publish(&[], Path::Activator, None).await;
    let _second = send(activator.address, GET).await;
    until("it is held", || activator.held() == 1).await;
    let response = refused().await;
    assert!(response.starts_with("HTTP/1.1 503") && response.contains("queue_full"), "{response}");
    assert!(response.contains("retry-after: 2\r\n"), "{response}");
}

#[tokio::test]
async fn held_bodies_are_bounded_per_revision() {
    let activator = TestActivator::with(1, |config| config.held_bytes_per_revision_max = 20_000).await;
    let request = format!("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 12000\r\n\r\n{}", "x".repeat(12_000));
    let mut first = send(activator.address, &request).await;
    until("it is held", || activator.held() == 1).await;
    let refused = read_until(&mut send(activator.address, &request).await, "\r\n\r\n").await;
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("held_bytes_full"), "{refused}");
    assert_eq!(activator.held(), 1);
    assert!(timeout(Duration::from_millis(50), tokio::io::AsyncReadExt::read(&mut first, &mut [0])).await.is_err());
}

fn start_failure(text: &str) -> Option<StartFailure> {
    Some(StartFailure { kind: StartFailureKind::StartFailed, text: text.into(), since: fixtures::EPOCH })
}

#[tokio::test(start_paused = true)]
async fn while_starts_fail_one_request_at_a_time_tries_again() {
    pace_clock();
    let (app, pod) = TestSidecar::gated(1).await;
    let activator = TestActivator::start(1).await;
    activator.publish(&[], Path::Activator, start_failure("first")).await;
    let local = GET.replace("shop.example", "localhost");
    let refused = async |text: &str| {
        let response = read_until(&mut send(activator.address, &local).await, text).await;
        assert!(response.starts_with("HTTP/1.1 503") && response.contains("start_failed"), "{response}");
        assert!(response.contains(text), "{response}");
    };
    refused("first").await;
    let try_again = async || {
        let began = Instant::now();
        loop {
            assert!(began.elapsed() < TIMEOUT, "somebody may try again");
            let mut client = send(activator.address, &local).await;
            match timeout(Duration::from_millis(300), read_until(&mut client, "\r\n\r\n")).await {
                Ok(response) => assert!(response.contains("start_failed"), "{response}"),
                Err(_) => return client,
            }
            // Paused time passes only while the thread is idle.
            sleep(Duration::from_millis(10)).await;
        }
    };
    let mut held = try_again().await;
    assert_eq!(activator.held(), 1);
    refused("first").await;
    activator.publish(&[("p", pod.address, PodState::Starting)], Path::Activator, start_failure("first")).await;
    assert_eq!(activator.held(), 1, "the same again is no news");
    activator.publish(&[], Path::Activator, start_failure("second")).await;
    assert!(read_until(&mut held, "second").await.starts_with("HTTP/1.1 503"));
    refused("second").await;
    let mut held = try_again().await;
    app.release();
    activator.ready(&[("p", pod.address)]).await;
    assert_ok(&mut held).await;
}

#[tokio::test]
async fn wakes_per_caller_are_limited() {
    let pod = TestSidecar::start(App::start().await.address, 0).await;
    let activator = TestActivator::with(0, |config| config.wakes_per_caller_max = Some(3)).await;
    let mut served = 0;
    let began = Instant::now();
    // The limit counts per second of real time, so the wakes go on until enough of them share a second.
    loop {
        assert!(began.elapsed() < TIMEOUT, "{served} wakes were served, and none was refused");
        activator.publish(&[], Path::Activator, None).await;
        let mut client = send(activator.address, GET).await;
        let wakes = async { until("it is held", || activator.held() == 1).await };
        tokio::select! {
            () = wakes => {
                activator.ready(&[("p", pod.address)]).await;
                assert_ok(&mut client).await;
                if served == 0 {
                    // Requests to a revision that is awake do not count.
                    for _ in 0..10 {
                        assert_ok(&mut send(activator.address, GET).await).await;
                    }
                }
                served += 1;
            }
            response = read_head(&mut client) => {
                let ours = response.starts_with("HTTP/1.1 429") && response.contains("wake_limited");
                assert!(ours && response.contains("retry-after: "), "{response}");
                break;
            }
        }
    }
    assert!(served >= 3, "{served} served");
}

#[tokio::test]
async fn an_http2_connection_that_is_refused_for_descriptors_gets_goaway() {
    let fds = Budget::new(1000);
    let activator = TestActivator::empty(fds.clone(), |_| {}).await;
    activator.ready(&[]).await;
    let _scarce = fds.take(850);
    let (mut client, mut unread) = (frames::open(activator.address, &[]).await.unwrap(), Vec::new());
    client.write_all(&frames::head(1, frames::END_STREAM, &frames::fields(frames::GET))).await.unwrap();
    let mut text = Vec::new();
    loop {
        let next = timeout(TIMEOUT, frames::next(&mut client, &mut unread)).await.unwrap().unwrap();
        match next.kind {
            frames::kind::DATA => text = next.payload,
            frames::kind::GOAWAY => break,
            _ => {}
        }
    }
    assert_eq!(text, b"too many open connections\n");
}
