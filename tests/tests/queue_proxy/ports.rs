//! The stats port and the admin port.

use model::compat::Compat;
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::cluster::peers::scrape;
use tests::support::*;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

/// A sidecar on the test's clock, and its stats port.
async fn with_stats_port(app: &App, compat: Compat) -> (TestSidecar, SocketAddr) {
    let listener = TcpListener::bind(ANY_PORT).await.unwrap();
    let port = listener.local_addr().unwrap();
    let sidecar = TestSidecar::with_ports(
        app.address,
        |config| config.compat = compat,
        |sockets| sockets.autometric = Some(listener),
    );
    (sidecar.await, port)
}

async fn ask(address: SocketAddr, method: &str, path: &str) -> (String, String) {
    head_and_body(address, method, path, "accept: text/plain\r\n").await
}

#[tokio::test(start_paused = true)]
async fn before_the_first_report_the_stat_is_the_name_alone_for_any_method() {
    pace_clock();
    // Reports are due on the second, so the first one is 900 ms away after this.
    runtime::clock::ticks(Duration::from_secs(1), Duration::from_millis(100)).tick().await;
    let (_sidecar, port) = with_stats_port(&App::start().await, Compat::Better).await;
    for method in ["GET", "POST", "DELETE"] {
        let (head, body) = ask(port, method, "/metrics").await;
        assert!(head.starts_with("http/1.1 200"), "{head}");
        assert!(head.lines().any(|line| line == "content-type: application/protobuf"), "{head}");
        assert_eq!(body.as_bytes(), [0x0a, 0x05, 0x70, 0x6f, 0x64, 0x2d, 0x31]);
    }
    let head = ask(port, "HEAD", "/metrics").await;
    assert!(head.0.contains("content-length: 7") && head.1.is_empty(), "{head:?}");
}

#[tokio::test(start_paused = true)]
async fn a_scrape_returns_the_last_second_until_the_next_report() {
    pace_clock();
    for compat in [Compat::Strict, Compat::Better] {
        let app = App::gated().await;
        let (mut sidecar, port) = with_stats_port(&app, compat).await;
        timeout(TIMEOUT, sidecar.stats.next()).await.unwrap();
        let first = timeout(TIMEOUT, scrape(port)).await.unwrap();
        let mut direct = send(sidecar.address, GET).await;
        let mut proxied =
            send(sidecar.address, "GET / HTTP/1.1\r\nhost: a\r\nk-proxy-request: activator\r\n\r\n").await;
        until("both are at the app", || app.in_flight() == 2).await;
        sleep(Duration::from_millis(300)).await;
        app.release_all();
        assert_ok(&mut direct).await;
        assert_ok(&mut proxied).await;
        assert_eq!(timeout(TIMEOUT, scrape(port)).await.unwrap(), first, "a scrape clears nothing");

        timeout(TIMEOUT, sidecar.stats.next()).await.unwrap();
        let next = timeout(TIMEOUT, scrape(port)).await.unwrap();
        assert!((0.97..1.03).contains(&(next.process_uptime - first.process_uptime)), "{first:?}, {next:?}");
        assert_eq!((next.request_count, next.proxied_request_count, next.timestamp), (2.0, 1.0, 0));
        assert!((0.59..0.7).contains(&next.average_concurrent_requests), "{next:?}");
        assert!((0.29..0.35).contains(&next.average_proxied_concurrent_requests), "{next:?}");
        assert_eq!(next.observed().pod_name.as_ref(), "pod-1");
    }
}

#[tokio::test]
async fn other_paths_get_404() {
    let program = SidecarProcess::start(App::start().await.address, &[]);
    for (address, path) in
        [(program.metrics, "/"), (program.metrics, "/metrics/x"), (program.admin, "/"), (program.admin, "/health")]
    {
        let (head, body) = ask(address, "GET", path).await;
        assert!(head.starts_with("http/1.1 404"), "{path}: {head}");
        assert!(head.contains("content-type: text/plain; charset=utf-8"), "{head}");
        assert_eq!(body, "404 page not found\n");
    }
}
