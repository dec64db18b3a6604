//! Pods that respond with errors and pass their probes.

use super::*;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep};

/// Lies between the requests of a loop, because paused time passes only while the thread is idle.
const PAUSE: Duration = Duration::from_millis(10);

const LONG: &str = "GET /work/600000 HTTP/1.1\r\nhost: a\r\n\r\n";

/// An activator in front of these apps, each with one slot. The first is the balancer's first choice.
async fn balancing(apps: &[SocketAddr], compat: Compat) -> (TestActivator, Vec<TestSidecar>) {
    let sidecars = futures::future::join_all(apps.iter().map(|app| TestSidecar::start(*app, 1))).await;
    let activator = TestActivator::with(1, |config| config.compat = compat).await;
    let pods = ["a", "b", "c"].into_iter().zip(sidecars.iter().map(|sidecar| sidecar.address));
    activator.ready(&Vec::from_iter(pods)).await;
    (activator, sidecars)
}

async fn failing(is_mended: Arc<AtomicBool>) -> SocketAddr {
    listen(move |mut stream| {
        let is_mended = is_mended.clone();
        async move {
            while !read_head(&mut stream).await.is_empty() {
                let error = b"HTTP/1.1 500 Internal Server Error\r\ncontent-length: 0\r\n\r\n";
                let _ = stream.write_all(if is_mended.load(Ordering::SeqCst) { OK } else { error }).await;
            }
        }
    })
    .await
}

#[tokio::test]
async fn a_failing_pod_gets_a_request_a_second_at_most_but_all_of_them_in_strict_mode() {
    for compat in [Compat::Better, Compat::Strict] {
        let (activator, _pods) = balancing(&[failing(Arc::default()).await, App::start().await.address], compat).await;
        let began = Instant::now();
        let mut failed = 0;
        for _ in 0..200 {
            failed += u64::from(get(activator.address, "/", "").await.starts_with("HTTP/1.1 500"));
        }
        match compat {
            Compat::Better => assert!((1..=1 + began.elapsed().as_secs()).contains(&failed), "{failed}"),
            Compat::Strict => assert_eq!(failed, 200),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_ejected_pod_lets_requests_wait_and_returns_by_itself() {
    pace_clock();
    let (is_mended, healthy) = (Arc::new(AtomicBool::new(false)), App::start().await);
    let (activator, _pods) = balancing(&[healthy.address, failing(is_mended.clone()).await], Compat::Better).await;
    let _long = send(activator.address, LONG).await;
    until("the healthy pod is busy", || healthy.in_flight() == 1).await;
    let began = Instant::now();
    let mut waiting = loop {
        let mut client = send(activator.address, GET).await;
        tokio::select! {
            head = read_head(&mut client) => assert!(head.starts_with("HTTP/1.1 500") && began.elapsed() < TIMEOUT),
            () = until("the ejection", || activator.held() == 1 && activator.in_flight() == 1) => break client,
        }
        sleep(PAUSE).await;
    };
    assert!(began.elapsed() >= Duration::from_secs(1));
    is_mended.store(true, Ordering::SeqCst);
    assert_ok(&mut waiting).await;
}

#[tokio::test(start_paused = true)]
async fn a_path_that_fails_everywhere_ejects_no_pod() {
    pace_clock();
    let apps = [App::start().await, App::start().await, App::start().await];
    let (activator, _pods) = balancing(&apps.each_ref().map(|app| app.address), Compat::Better).await;
    let began = Instant::now();
    while began.elapsed() < Duration::from_millis(2500) {
        assert!(get(activator.address, "/status/500", "").await.starts_with("HTTP/1.1 500"));
        sleep(PAUSE).await;
    }
    let _long = futures::future::join_all([LONG; 3].map(|request| send(activator.address, request))).await;
    until("all have arrived", || activator.held() + activator.in_flight() == 3).await;
    assert_eq!(activator.held(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_grpc_call_that_fails_in_its_head_counts_against_its_pod() {
    pace_clock();
    let app = async |code: &'static str| {
        let respond = hyper::service::service_fn(move |_| async move {
            http::Response::builder()
                .header("content-type", "application/grpc")
                .header("grpc-status", code)
                .body(String::new())
        });
        let server = hyper::server::conn::http2::Builder::new(hyper_util::rt::TokioExecutor::new());
        listen(move |socket| {
            let connection = server.serve_connection(hyper_util::rt::TokioIo::new(socket), respond);
            async { _ = connection.await }
        })
        .await
    };
    // UNAVAILABLE is the pod's fault, and NOT_FOUND is not.
    for (code, is_avoided) in [("14", true), ("5", false)] {
        let (activator, _pods) = balancing(&[app(code).await, app("0").await], Compat::Better).await;
        let client = wire::h2c::Client::open(activator.address).await.unwrap();
        let mut failed = 0;
        for _ in 0..50 {
            let mut call = wire::h2c::request("POST", "/a.B/C");
            call.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
            failed += usize::from(client.fetch(call).await.unwrap().field("grpc-status") == code);
        }
        assert_eq!(failed < 25, is_avoided, "{failed} calls got {code}");
    }
}
