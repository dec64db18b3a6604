//! The autoscaler program: Knative's ports, and shutdown.

use std::time::Duration;
use tests::scenarios::scraped::pods::{Pods, well};
use tests::support::websocket::{BINARY, CLOSE, Socket};
use tests::support::*;
use tokio::time::{sleep, timeout};

#[tokio::test]
async fn its_ports_respond_like_knatives_and_shutdown_closes_websockets() {
    let pods = Pods::start();
    pods.carry(3.0);
    let files = PlatformFiles::with("  containerConcurrency: 10\n", &[("well-0", (well(0), 8012).into(), "ready")]);
    let autoscaler = AutoscalerProcess::start(&files, &[], &[("ZEROSCALE_SCRAPE_PORT", &pods.port.to_string())]);
    let websockets = autoscaler.port("websockets");
    let (profiling, admin) = (autoscaler.port("profiling"), autoscaler.port("admin"));
    for (address, path, fields, response) in [
        (websockets, "/", "user-agent: kube-probe/1.30\r\n", "HTTP/1.1 200"),
        (websockets, "/healthz", "k-kubelet-probe: autoscaler\r\n", "HTTP/1.1 200"),
        (websockets, "/", "", "HTTP/1.1 400"),
        (profiling, "/debug/pprof/", "", "HTTP/1.1 404"),
        (admin, "/livez", "", "HTTP/1.1 200"),
    ] {
        let got = get(address, path, fields).await;
        assert!(got.starts_with(response), "{path} {fields}: {got}");
    }
    // A stat of an activator: 5 requests, of a pod that carries 3 itself.
    let mut socket = Socket::open(websockets, "/").await.unwrap();
    let stat = b"\x0a\x1e\x0a\x07default\x12\x03rev\x1a\x0e\x0a\x03act\x11\0\0\0\0\0\0\x14\x40";
    let labels = "k8s_namespace_name=\"default\",kn_configuration_name=\"rev\",kn_revision_name=\"rev\"";
    let known = async {
        loop {
            socket.writer.send(BINARY, stat).await.unwrap();
            let page = get(admin, "/metrics", "").await;
            let line = page.lines().find(|line| line.starts_with("kn_revision_concurrency_stable{"));
            let value = line.and_then(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
            // Asking alone gives 3 at most, and the activator alone no round.
            if value.is_some_and(|value| value > 3.0) && page.contains("kn_autoscaler_scrape_duration_seconds_count{") {
                assert!(line.is_some_and(|line| line.contains(labels)), "{line:?}");
                return page;
            }
            sleep(Duration::from_millis(500)).await;
        }
    };
    let page = timeout(TIMEOUT, known).await.expect("both count");
    for name in [
        "kn_revision_pods_desired{",
        "kn_revision_pods_requested{",
        "kn_revision_pods_count{",
        "kn_revision_capacity_excess{",
        "kn_revision_panic_mode{",
        "kn_revision_concurrency_target{",
        "kn_autoscaler_scrape_duration_seconds_bucket{",
        "zeroscale_autoscaler_scrapes_total{outcome=\"good\"}",
        "zeroscale_autoscaler_websockets 1",
    ] {
        assert!(page.contains(name), "{name}: {page}");
    }
    autoscaler.terminate();
    let frame = timeout(TIMEOUT, socket.reader.next()).await.expect("in time").unwrap().expect("a frame");
    assert_eq!((frame.opcode, frame.code()), (CLOSE, Some(1012)));
    socket.writer.send(CLOSE, &frame.payload).await.unwrap();
    assert_eq!(autoscaler.exit_code().await, 0, "{:#?}", autoscaler.lines());
}

#[tokio::test]
async fn strict_mode_names_its_missing_variables() {
    let process = AutoscalerProcess::start(&PlatformFiles::default(), &[], &[("ZEROSCALE_COMPAT", "strict")]);
    let (code, text) = (process.exit_code().await, process.lines().join("\n"));
    assert_eq!(code, 1);
    for name in ["POD_NAME", "POD_IP"] {
        assert!(text.contains(&format!("required key {name} missing value")), "{text}");
    }
}
