//! Requests while the app is down or restarting.

use model::service::HoldSlot;
use queue_proxy::activity::Activity;
use std::sync::Arc;
use std::time::Duration;
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// How long a request to an app that is not there took.
async fn given_up(program: &SidecarProcess, request: &str) -> Duration {
    let began = Instant::now();
    let response = h1::fetch(program.main, request.as_bytes()).await.unwrap();
    assert_eq!((response.status, response.field("x-zeroscale-reason")), (502, "connect_failed"));
    began.elapsed()
}

#[tokio::test]
async fn connecting_to_the_app_is_retried_for_the_configured_time() {
    let post = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nhello";
    let with_default = SidecarProcess::start(closed_address(), &[]);
    let short = SidecarProcess::start(closed_address(), &[("ZEROSCALE_CONNECT_RETRY", "500ms")]);
    let strict = SidecarProcess::start(closed_address(), &[("ZEROSCALE_COMPAT", "strict")]);
    let off = SidecarProcess::start(closed_address(), &[("ZEROSCALE_CONNECT_RETRY", "0s")]);
    let late_app = closed_address();
    let patient = SidecarProcess::start(late_app, &[("ZEROSCALE_CONNECT_RETRY", "1h")]);
    let mut waiting = send(patient.main, post).await;
    let (long, half, _) = tokio::join!(given_up(&with_default, post), given_up(&short, GET), given_up(&off, post));
    assert!(long >= Duration::from_secs(3), "by default: {long:?}");
    assert!(half >= Duration::from_millis(500), "{half:?}");
    let response = read_until(&mut send(strict.main, GET).await, "\r\n\r\n").await;
    assert!(response.starts_with("HTTP/1.1 502"), "{response}");
    let _app = App::at(late_app).await;
    assert_ok(&mut waiting).await;
}

#[tokio::test(start_paused = true)]
async fn connecting_to_the_app_ends_with_the_configured_time() {
    pace_clock();
    let off = TestSidecar::with(closed_address(), 0, |config| config.connect_retry = Duration::ZERO).await;
    let began = Instant::now();
    assert_eq!(h1::fetch(off.address, GET.as_bytes()).await.unwrap().status, 502);
    assert!(began.elapsed() < Duration::from_millis(300), "{:?}", began.elapsed());

    let retry = Duration::from_millis(500);
    let sidecar = TestSidecar::with(closed_address(), 0, |config| config.connect_retry = retry).await;
    let client = h2c::Client::open(sidecar.address).await.unwrap();
    let began = Instant::now();
    let (http1, http2) =
        tokio::join!(h1::fetch(sidecar.address, GET.as_bytes()), client.fetch(h2c::request("GET", "/")));
    assert_eq!(http1.unwrap().status, 502);
    assert_eq!(http2.unwrap().status, 502);
    assert!((retry..retry * 3).contains(&began.elapsed()), "{:?}", began.elapsed());
}

#[tokio::test]
async fn connecting_to_the_app_is_retried_over_http2() {
    let program = SidecarProcess::start(closed_address(), &[("ZEROSCALE_CONNECT_RETRY", "500ms")]);
    let client = h2c::Client::open(program.main).await.unwrap();
    let began = Instant::now();
    let response = client.fetch(h2c::request("GET", "/")).await.unwrap();
    assert_eq!((response.status, response.field("x-zeroscale-reason")), (502, "connect_failed"));
    assert!(began.elapsed() >= Duration::from_millis(500), "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_client_that_disconnects_during_connect_retries_frees_its_slot() {
    let changes = [("CONTAINER_CONCURRENCY", "1"), ("ZEROSCALE_CONNECT_RETRY", "1h")];
    let program = SidecarProcess::start(closed_address(), &changes);
    let first = send(program.main, GET).await;
    let offer = "GET / HTTP/1.1\r\nhost: a\r\nx-zeroscale-offer: 0011223344556677\r\n\r\n";
    let handback =
        async || h1::fetch(program.main, offer.as_bytes()).await.unwrap().field("x-zeroscale-handback").to_owned();
    poll(TIMEOUT, handback, |reason| reason.starts_with("0011223344556677 full")).await.expect("it has the only slot");
    drop(first);
    poll(TIMEOUT, handback, |reason| reason.starts_with("0011223344556677 not-sent")).await.expect("its slot is free");
}

#[tokio::test]
async fn the_exit_of_the_app_ends_a_connection_attempt() {
    for hold_slot in [false, true] {
        let exited = CancellationToken::new();
        let activity = Arc::new(Activity::default());
        let sidecar = TestSidecar::with(closed_address(), 0, |config| {
            config.connect_retry = NEVER;
            config.hold_slot = if hold_slot { HoldSlot::Always } else { HoldSlot::Never };
            config.activity = Some(activity.clone());
            config.app_exited = Some(exited.clone());
        })
        .await;
        let exits = async {
            until("the request is connecting", || activity.requests() == 1).await;
            exited.cancel();
        };
        let (response, ()) = tokio::join!(timeout(TIMEOUT, h1::fetch(sidecar.address, GET.as_bytes())), exits);
        assert_eq!(response.unwrap().unwrap().field("x-zeroscale-reason"), "connect_failed");
    }
}

#[tokio::test]
async fn after_the_exit_of_the_app_only_a_request_that_it_has_not_seen_is_handed_back() {
    let app = App::gated().await;
    let exited = CancellationToken::new();
    let sidecar = TestSidecar::with(app.address, 0, |config| config.app_exited = Some(exited.clone())).await;
    let offer = "POST / HTTP/1.1\r\nhost: a\r\nx-zeroscale-offer: 0011223344556677\r\ncontent-length: 2\r\n\r\nhi";
    let exits = async {
        until("the app has the first request", || app.in_flight() == 1).await;
        exited.cancel();
        // The app still listens, as another container would that has been given the address.
        let unseen = timeout(TIMEOUT, h1::fetch(sidecar.address, offer.as_bytes())).await.unwrap().unwrap();
        assert!(unseen.field("x-zeroscale-handback").starts_with("0011223344556677 not-sent"), "{unseen:?}");
        app.release_all();
    };
    let (seen, ()) = tokio::join!(h1::fetch(sidecar.address, offer.as_bytes()), exits);
    assert_eq!(seen.unwrap().status, 200);
    assert_eq!(app.received(), 1);
}
