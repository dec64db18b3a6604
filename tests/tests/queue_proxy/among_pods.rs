//! What an injected sidecar does for its clients when its app or its pod goes, with the real autoscaler behind it.

use serde_json::{Value, json};
use std::time::Duration;
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

const PROBE: &str =
    "GET / HTTP/1.1\r\nhost: a\r\nuser-agent: Knative-Activator-Probe\r\nk-network-probe: queue\r\n\r\n";
const OFFER: &str = "GET / HTTP/1.1\r\nhost: a\r\nx-zeroscale-offer: 0011223344556677\r\n\r\n";
const HOOK: &str = "GET /wait-for-drain HTTP/1.1\r\nhost: a\r\n\r\n";

/// The pod `a` of a revision.
struct Pod {
    app: App,
    sidecar: SidecarProcess,
    files: PlatformFiles,
    autoscaler: AutoscalerProcess,
}

fn list(files: &PlatformFiles, ready: &[&str]) {
    let pods: Value = ready.iter().map(|name| json!({"name": name, "address": closed_address()})).collect();
    let revision = json!({"name": "default/app", "scale": {"min": 1}, "pods": pods});
    write_atomically(&files.snapshots, &json!({"revisions": [revision]}).to_string());
}

impl Pod {
    /// Returns once the sidecar has had the autoscaler's reply.
    async fn among(ready: &[&str], variables: &[(&str, &str)]) -> Pod {
        let files = PlatformFiles::default();
        list(&files, ready);
        let token = files.snapshots.with_file_name("token");
        std::fs::write(&token, "none").unwrap();
        let autoscaler = AutoscalerProcess::start(&files, &[], &[]);
        let app = App::at(closed_address()).await;
        let common = [
            ("SERVING_NAMESPACE", "default"),
            ("SERVING_REVISION", "app"),
            ("SERVING_POD", "a"),
            ("ZEROSCALE_APP_PROTOCOL", "http1"),
            ("ZEROSCALE_CONNECT_RETRY", "1h"),
            ("ZEROSCALE_TOKEN_FILE", token.to_str().unwrap()),
            ("ZEROSCALE_STATS_ADDR", &autoscaler.port("stats").to_string()),
        ];
        let sidecar = SidecarProcess::start(app.address, &[&common, variables].concat());
        sidecar.logged("stats are pushed").await;
        Pod { app, sidecar, files, autoscaler }
    }

    /// A connection that has been served, and is idle.
    async fn kept(&self, request: &str) -> TcpStream {
        let mut stream = send(self.sidecar.main, request).await;
        assert_ok(&mut stream).await;
        stream
    }

    async fn kept_http2(&self) -> h2c::Client {
        let client = h2c::Client::open(self.sidecar.main).await.unwrap();
        assert_eq!(client.fetch(h2c::request("GET", "/")).await.unwrap().status, 200);
        client
    }

    async fn fetch(&self, request: &str) -> h1::Response {
        h1::fetch(self.sidecar.main, request.as_bytes()).await.unwrap()
    }
}

async fn until_last_resort(sidecar: &SidecarProcess) {
    let probe = async || h1::fetch(sidecar.main, PROBE.as_bytes()).await.unwrap();
    let is_willing =
        |response: &h1::Response| response.status == 200 && !response.field("x-zeroscale-reason").is_empty();
    poll(TIMEOUT, probe, is_willing).await.map_err(drop).expect("it serves as a last resort");
}

async fn assert_closes_without_response(stream: &mut TcpStream) {
    assert_eq!(timeout(TIMEOUT, stream.read(&mut [0])).await.expect("it closes").unwrap(), 0);
}

async fn write(stream: &mut TcpStream, request: &str) {
    tokio::io::AsyncWriteExt::write_all(stream, request.as_bytes()).await.unwrap();
}

#[tokio::test]
async fn the_first_refusal_by_the_app_closes_all_connections_but_an_activators() {
    for is_first_http2 in [false, true] {
        let pod = Pod::among(&["a", "b"], &[]).await;
        let (mut idle, mut busy, mut activator) = (pod.kept(GET).await, pod.kept(GET).await, pod.kept(OFFER).await);
        let http2 = pod.kept_http2().await;
        pod.app.stop().await;
        if is_first_http2 {
            let error = http2.fetch(h2c::request("POST", "/")).await.map(drop).unwrap_err();
            assert_eq!(error.downcast::<h2::Error>().unwrap().reason(), Some(h2::Reason::REFUSED_STREAM));
        } else {
            write(&mut busy, GET).await;
        }
        assert_closes_without_response(&mut busy).await;
        assert_closes_without_response(&mut idle).await;
        assert!(http2.fetch(h2c::request("GET", "/")).await.is_err());
        write(&mut activator, OFFER).await;
        assert!(read_head(&mut activator).await.contains("not-sent"));

        let _restarted = App::at(pod.app.address).await;
        let mut later = pod.kept(GET).await;
        write(&mut later, GET).await;
        assert_ok(&mut later).await;
    }
}

#[tokio::test]
async fn a_request_that_its_client_would_not_retry_waits_for_the_restart_while_the_others_leave() {
    for is_kept in [true, false] {
        let pod = Pod::among(&["a", "b"], &[]).await;
        let mut idle = pod.kept(GET).await;
        let mut waiting =
            if is_kept { pod.kept(GET).await } else { TcpStream::connect(pod.sidecar.main).await.unwrap() };
        pod.app.stop().await;
        write(&mut waiting, if is_kept { "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n" } else { GET })
            .await;
        assert_closes_without_response(&mut idle).await;
        // Several times what any other request waits.
        sleep(Duration::from_millis(300)).await;
        let _restarted = App::at(pod.app.address).await;
        assert_ok(&mut waiting).await;
    }
}

#[tokio::test]
async fn the_clients_of_a_lone_pod_wait_out_a_restart() {
    let pod = Pod::among(&["a"], &[]).await;
    let (mut http1, http2) = (pod.kept(GET).await, pod.kept_http2().await);
    pod.app.stop().await;
    write(&mut http1, GET).await;
    let (response, _) = http2.begin(h2c::request("GET", "/"), true).await.unwrap();
    assert!(pod.fetch(OFFER).await.field("x-zeroscale-handback").contains("not-sent"));
    // Several times what a request waits among other pods.
    sleep(Duration::from_millis(300)).await;
    let _restarted = App::at(pod.app.address).await;
    assert_ok(&mut http1).await;
    assert_eq!(h2c::read(response).await.unwrap().status, 200);
}

#[tokio::test]
async fn a_drain_sends_its_direct_clients_away_while_its_port_is_open() {
    let pod = Pod::among(&["a"], &[("ZEROSCALE_DRAIN_SETTLE", "1h")]).await;
    let (mut http1, http2) = (pod.kept(GET).await, pod.kept_http2().await);
    pod.sidecar.terminate();
    assert_closes_without_response(&mut http1).await;
    assert!(http2.fetch(h2c::request("GET", "/")).await.is_err());
    let late = pod.kept_http2().await;
    // The app is gone for good, so not even a lone pod's clients wait.
    pod.app.stop().await;
    assert!(late.fetch(h2c::request("GET", "/")).await.is_err());
    let fresh = pod.fetch(GET).await;
    assert_eq!((fresh.status, fresh.field("x-zeroscale-reason")), (503, "connect_failed"));
}

#[tokio::test]
async fn a_lone_pod_with_its_own_hook_serves_until_another_is_ready_or_its_app_has_gone() {
    for is_replaced in [true, false] {
        let pod =
            Pod::among(&["a"], &[("ZEROSCALE_DRAIN_SETTLE", "0s"), ("ZEROSCALE_DRAIN_LAST_RESORT", "at-once")]).await;
        assert_eq!(pod.fetch(PROBE).await.field("x-zeroscale-reason"), "");
        pod.sidecar.terminate();
        until_last_resort(&pod.sidecar).await;
        // Without the setting, the port closes at once.
        let began = Instant::now();
        while began.elapsed().as_millis() < 500 {
            assert_eq!(pod.fetch(OFFER).await.status, 200);
        }
        if is_replaced {
            list(&pod.files, &["b"])
        } else {
            pod.app.stop().await
        }
        assert_eq!(pod.sidecar.exit_code().await, 0);
    }
}

#[tokio::test]
async fn a_lone_pod_serves_in_its_drain_although_the_autoscaler_has_fallen_silent() {
    /// Longer than the autoscaler's reply stays in force for other purposes.
    const SILENCE: Duration = Duration::from_secs(6);
    let case = async |from: &str, is_silent_first: bool| {
        let pod = Pod::among(&["a"], &[("ZEROSCALE_DRAIN_SETTLE", "0s"), ("ZEROSCALE_DRAIN_LAST_RESORT", from)]).await;
        if !is_silent_first {
            pod.sidecar.terminate();
            until_last_resort(&pod.sidecar).await;
        }
        drop(pod.autoscaler);
        let began = Instant::now();
        while began.elapsed() < SILENCE {
            assert_ok(&mut send(pod.sidecar.main, OFFER).await).await;
            sleep(Duration::from_millis(100)).await;
        }
        if is_silent_first {
            pod.sidecar.terminate();
            until_last_resort(&pod.sidecar).await;
        }
        pod.app.stop().await;
        assert_eq!(pod.sidecar.exit_code().await, 0);
    };
    let cases = ["at-once", "after-signal"].into_iter().flat_map(|from| [case(from, true), case(from, false)]);
    futures::future::join_all(cases).await;
}

#[tokio::test]
async fn a_lone_pod_with_our_hook_serves_only_once_its_app_has_outlived_the_signal() {
    let pod =
        Pod::among(&["a"], &[("ZEROSCALE_DRAIN_SETTLE", "1s"), ("ZEROSCALE_DRAIN_LAST_RESORT", "after-signal")]).await;
    pod.sidecar.terminate();
    assert_eq!(h1::fetch(pod.sidecar.admin, HOOK.as_bytes()).await.unwrap().status, 200);
    let released = Instant::now();
    until_last_resort(&pod.sidecar).await;
    assert!(released.elapsed() >= Duration::from_secs(2), "{:?}", released.elapsed());
    assert_eq!(pod.fetch(OFFER).await.status, 200);
    pod.app.stop().await;
    assert_eq!(pod.sidecar.exit_code().await, 0);
}

#[tokio::test]
async fn with_pass_the_app_gets_a_trusted_callers_header_unchanged_on_every_path() {
    let app = App::start().await;
    let two_lines = "x-forwarded-for: 203.0.113.7,198.51.100.1\r\nx-forwarded-for: 192.0.2.1\r\n";
    for (mode, trusted, given, expected) in [
        ("pass", "127.0.0.0/8", two_lines, &["203.0.113.7,198.51.100.1", "192.0.2.1"][..]),
        ("pass", "127.0.0.0/8", "x-forwarded-proto: https\r\n", &["127.0.0.1"]),
        ("pass", "127.0.0.0/8", "", &["127.0.0.1"]),
        ("pass", "10.0.0.0/8", two_lines, &["127.0.0.1"]),
        ("append", "127.0.0.0/8", two_lines, &["203.0.113.7,198.51.100.1, 192.0.2.1, 127.0.0.1"]),
    ] {
        let variables = [("ZEROSCALE_FORWARDED_FOR", mode), ("ZEROSCALE_TRUSTED_PROXIES", trusted)];
        let sidecar = SidecarProcess::start(app.address, &variables);
        // The second finds a pooled connection, and the third has a hop-by-hop header.
        for more in ["", "", "te: trailers\r\n"] {
            assert_ok(&mut send(sidecar.main, &format!("GET / HTTP/1.1\r\nhost: a\r\n{given}{more}\r\n")).await).await;
            let head = app.take_heads().pop().unwrap().to_lowercase();
            let lines = Vec::from_iter(head.lines().filter_map(|line| line.strip_prefix("x-forwarded-for: ")));
            assert_eq!(lines, expected, "{mode}, trusting {trusted}: {head}");
        }
    }
}
