//! The stats port and the admin port.

use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tests::support::*;

const WORK: Duration = Duration::from_millis(300);

async fn ask(address: SocketAddr, method: &str, path: &str) -> (String, String) {
    head_and_body(address, method, path, "accept: text/plain\r\n").await
}

#[tokio::test]
async fn before_the_first_report_the_stat_is_the_name_alone_for_any_method() {
    let program = SidecarProcess::start(App::slow(WORK).await.address, &[]);
    for method in ["GET", "POST", "DELETE"] {
        let (head, body) = ask(program.metrics, method, "/metrics").await;
        assert!(head.starts_with("http/1.1 200"), "{head}");
        assert!(head.lines().any(|line| line == "content-type: application/protobuf"), "{head}");
        assert_eq!(body.as_bytes(), [0x0a, 0x05, 0x70, 0x6f, 0x64, 0x2d, 0x31]);
    }
    let head = ask(program.metrics, "HEAD", "/metrics").await;
    assert!(head.0.contains("content-length: 7") && head.1.is_empty(), "{head:?}");
}

#[tokio::test]
async fn a_scrape_returns_the_last_second_until_the_next_report() {
    let _cpu = cpu::reserve();
    for mode in ["strict", "better"] {
        // A stall of the machine changes what is measured, so such a run is repeated.
        let mut attempts = 0..4;
        let next = loop {
            attempts.next().expect("the first two reports come a second apart");
            let program = SidecarProcess::start(App::slow(WORK).await.address, &[("ZEROSCALE_COMPAT", mode)]);
            let report_after =
                async |uptime: f64| program.stat_with("a report", |stat| stat.process_uptime > uptime).await;
            let (first, began) = (report_after(0.0).await, Instant::now());
            let proxied = "GET / HTTP/1.1\r\nhost: a\r\nk-proxy-request: activator\r\n\r\n";
            let (mut one, mut two) = (send(program.main, GET).await, send(program.main, proxied).await);
            assert!(read_until(&mut one, "ok").await.contains("ok") && read_until(&mut two, "ok").await.contains("ok"));
            let (again, took) = (program.stat().await, began.elapsed());
            let next = report_after(first.process_uptime).await;
            let periods = [first.process_uptime, next.process_uptime - first.process_uptime];
            if periods.iter().all(|period| (0.97..1.09).contains(period)) && took.as_millis() < 400 {
                assert_eq!(again, first, "a scrape clears nothing");
                break next;
            }
        };
        assert_eq!((next.request_count, next.proxied_request_count, next.timestamp), (2.0, 1.0, 0));
        assert!((0.5..0.9).contains(&next.average_concurrent_requests), "{next:?}");
        assert!((0.25..0.5).contains(&next.average_proxied_concurrent_requests), "{next:?}");
        assert_eq!(next.observed().pod_name.as_ref(), "pod-1");
    }
}

#[tokio::test]
async fn other_paths_get_404() {
    let program = SidecarProcess::start(App::slow(WORK).await.address, &[]);
    for (address, path) in
        [(program.metrics, "/"), (program.metrics, "/metrics/x"), (program.admin, "/"), (program.admin, "/health")]
    {
        let (head, body) = ask(address, "GET", path).await;
        assert!(head.starts_with("http/1.1 404"), "{path}: {head}");
        assert!(head.contains("content-type: text/plain; charset=utf-8"), "{head}");
        assert_eq!(body, "404 page not found\n");
    }
}
