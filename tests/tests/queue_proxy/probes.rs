//! Recognising probe requests, and probing the app.

use bytes::Bytes;
use http::Response;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::*;
use tokio::net::TcpListener;
use tokio::time::Instant;

const PROBE: &str = "GET /any HTTP/1.1\r\nhost: a\r\nuser-agent: kube-probe/1.30\r\nk-network-probe: queue\r\n\r\n";

async fn response(address: SocketAddr, request: &str) -> String {
    let mut stream = send(address, request).await;
    read_until(&mut stream, "\r\n\r\n").await
}

/// Whether the app counts as ready, with this JSON as its probe.
async fn ready(app: SocketAddr, json: &str, more: &[(&str, &str)]) -> bool {
    let changes: Vec<_> = [("SERVING_READINESS_PROBE", json)].into_iter().chain(more.iter().copied()).collect();
    let program = SidecarProcess::start(app, &changes);
    let response = response(program.main, PROBE).await;
    let ready = response.starts_with("HTTP/1.1 200");
    assert!(ready || response.starts_with("HTTP/1.1 503") && response.contains("content-length: 0"), "{response}");
    ready
}

#[tokio::test]
async fn probes_are_recognised_by_user_agent_first_and_other_requests_are_served() {
    let seen = App::start().await;
    let app = seen.address;
    let program = SidecarProcess::start(app, &[]);
    let request = |lines: &str| format!("GET /x HTTP/1.1\r\nhost: a\r\n{lines}\r\n");
    for (lines, status, text) in [
        ("user-agent: kube-probe/1\r\nk-network-probe: queue\r\n", 200, ""),
        ("user-agent: Knative-Activator-Probe\r\nk-network-probe: queue\r\n", 200, ""),
        ("user-agent: kube-probe/1\r\n", 400, "unexpected probe header value: \n"),
        ("user-agent: kube-probe/1\r\nk-network-probe: probe\r\n", 400, "unexpected probe header value: probe\n"),
        ("k-network-probe: probe\r\nk-network-hash: h1\r\n", 200, "k-network-hash: h1"),
        ("k-network-probe: probe\r\n", 400, "a probe request must contain a non-empty \"K-Network-Hash\" header\n"),
    ] {
        let mut stream = send(program.main, &request(lines)).await;
        let response = read_until(&mut stream, if text.is_empty() { "queue" } else { text }).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")) && response.contains(text), "{lines}: {response}");
    }
    assert_eq!(seen.received(), 0, "probes are no business of the app");
    for lines in ["k-network-probe: queue\r\n", "k-network-probe: activator\r\n", "user-agent: Kube-Probe/1\r\n"] {
        assert!(response(program.main, &request(lines)).await.starts_with("HTTP/1.1 200"), "{lines}");
        assert_eq!(seen.take_heads().len(), 1, "the app gets the request");
    }
}

#[tokio::test]
async fn a_peer_that_is_not_trusted_cannot_pose_as_a_prober() {
    let seen = App::start().await;
    let app = seen.address;
    let program = SidecarProcess::start(app, &[("ZEROSCALE_TRUSTED_PEERS", "10.0.0.0/8")]);
    assert!(response(program.main, PROBE).await.starts_with("HTTP/1.1 200"));
    let head = seen.take_heads().remove(0).to_lowercase();
    assert!(!head.contains("k-network-probe"), "{head}");
}

#[tokio::test]
async fn internal_headers_and_the_drain_hook_need_their_own_secrets() {
    let seen = App::start().await;
    let secrets = [("ZEROSCALE_PEER_SECRET", "peer"), ("ZEROSCALE_DRAIN_SECRET", "drain")];
    let program = SidecarProcess::start(seen.address, &secrets);
    for secret in ["", "pee", "peer2", "drain", "peer"] {
        let line = if secret.is_empty() { String::new() } else { format!("x-zeroscale-secret: {secret}\r\n") };
        // `TE` makes the proxy rewrite the hop-by-hop headers.
        for other in ["", "", "te: trailers\r\n"] {
            let internal = "k-proxy-request: activator\r\nk-original-host: original\r\n";
            let request = format!("GET / HTTP/1.1\r\nhost: a\r\n{internal}{line}{other}\r\n");
            assert!(response(program.main, &request).await.starts_with("HTTP/1.1 200"));
            let head = seen.take_heads().remove(0).to_lowercase();
            let believed = ["k-proxy-request", "host: original"].map(|part| head.contains(part));
            assert!(believed == [secret == "peer"; 2] && !head.contains("secret"), "{secret}: {head}");
        }
        if secret != "drain" {
            let hook = format!("GET /wait-for-drain HTTP/1.1\r\nhost: a\r\n{line}\r\n");
            assert!(response(program.admin, &hook).await.starts_with("HTTP/1.1 403"), "{secret}");
        }
    }
    let probe = PROBE.replacen("\r\n", "\r\nx-zeroscale-secret: peer\r\n", 1);
    assert!(response(program.main, &probe).await.contains("200 OK"), "no drain has begun");
    let began = Instant::now();
    let _hook =
        send(program.admin, "GET /wait-for-drain HTTP/1.1\r\nhost: a\r\nx-zeroscale-secret: drain\r\n\r\n").await;
    program.logged("Attached drain handler").await;
    let fails = response(program.main, &probe).await.starts_with("HTTP/1.1 503");
    assert!(fails || began.elapsed() >= policy::sidecar::drain::HOOK_WATCH, "probes fail until the drain is cancelled");
}

#[tokio::test]
async fn http_probes_follow_redirects_and_configured_headers_count() {
    let seen = App::start().await;
    let app = seen.address;
    let json = r#"{"httpGet":{"path":"/status/302","httpHeaders":[{"name":"Host","value":"shop.example"},
        {"name":"X-A","value":"1"},{"name":"User-Agent","value":"me/1"}]},"periodSeconds":1,"timeoutSeconds":3600}"#;
    for (mode, host, agent) in
        [("better", "shop.example".to_owned(), "me/1"), ("strict", app.to_string(), "kube-probe//")]
    {
        assert!(ready(app, json, &[("ZEROSCALE_COMPAT", mode)]).await);
        let mut heads = seen.take_heads().into_iter();
        for path in ["/status/302", "/ready"] {
            let head = heads.next().unwrap();
            assert!(head.starts_with(&format!("GET {path} HTTP/1.1\r\n")), "{head}");
            for line in [format!("host: {host}"), format!("user-agent: {agent}"), "x-a: 1".to_owned()] {
                assert!(head.lines().any(|seen| seen == line), "{mode}: {line} in {head}");
            }
            assert!(head.contains("connection: close") && head.contains("accept-encoding: gzip"), "{head}");
        }
    }
    assert!(!ready(app, r#"{"httpGet":{"path":"/status/500"},"periodSeconds":1,"timeoutSeconds":3600}"#, &[]).await);
    // The app waits for the end of a head, so this probe fails by its timeout.
    assert!(!ready(app, r#"{"httpGet":{"path":"/","scheme":"HTTPS"},"periodSeconds":1}"#, &[]).await);
}

#[tokio::test]
async fn callers_share_one_probe_and_a_disconnect_does_not_cancel_it() {
    let app = App::gated().await;
    let json = r#"{"httpGet":{"path":"/"},"periodSeconds":1,"timeoutSeconds":3600}"#;
    let program = SidecarProcess::start(app.address, &[("SERVING_READINESS_PROBE", json)]);
    let leaver = send(program.main, PROBE).await;
    until("the probe is at the app", || app.in_flight() == 1).await;
    drop(leaver);
    // The sidecar gets the time to cancel the probe, which it must not use.
    tokio::time::sleep(Duration::from_millis(100)).await;
    let callers = [send(program.main, PROBE).await, send(program.main, PROBE).await];
    // The sidecar's one thread takes connections in order, so this response shows that both callers wait.
    response(program.main, "GET / HTTP/1.1\r\nhost: a\r\nk-network-probe: probe\r\nk-network-hash: h\r\n\r\n").await;
    app.release_all();
    for mut caller in callers {
        assert!(read_until(&mut caller, "\r\n\r\n").await.starts_with("HTTP/1.1 200"));
    }
    assert_eq!(app.received(), 1, "one probe was sent");
}

#[tokio::test]
async fn several_containers_must_all_pass_and_exec_never_does() {
    let app = App::start().await.address;
    let several = [("ENABLE_MULTI_CONTAINER_PROBES", "true")];
    let tcp = r#"{"tcpSocket":{},"periodSeconds":1,"timeoutSeconds":3600}"#;
    let broken = r#"{"httpGet":{"path":"/status/500"},"periodSeconds":1,"timeoutSeconds":3600}"#;
    assert!(ready(app, &format!("[{tcp},{tcp}]"), &several).await);
    assert!(!ready(app, &format!("[{tcp},{broken}]"), &several).await);
    assert!(!ready(app, r#"{"exec":{"command":["true"]}}"#, &[]).await);
    assert!(!ready(app, "{}", &[]).await);
    assert!(ready(app, "", &[]).await);
}

#[tokio::test]
async fn an_eager_probe_is_held_until_the_app_is_up() {
    let app = closed_address();
    let probe = format!(r#"{{"tcpSocket":{{"host":"{}"}},"successThreshold":1}}"#, app.ip());
    let program = SidecarProcess::start(app, &[("SERVING_READINESS_PROBE", &probe)]);
    let began = Instant::now();
    let asked = response(program.main, PROBE);
    let up = async {
        tokio::time::sleep(Duration::from_millis(700)).await;
        TcpListener::bind(app).await.unwrap()
    };
    let (response, _listener) = tokio::join!(asked, up);
    assert!(response.starts_with("HTTP/1.1 200"), "{response} after {:?}", began.elapsed());
}

/// An HTTP/2 server: answers each request with the health protocol's status,
/// and counts.
async fn http2_app(status: u8) -> (SocketAddr, Arc<AtomicUsize>) {
    let seen = Arc::new(AtomicUsize::new(0));
    let count = seen.clone();
    let address = listen(move |stream| {
        let count = count.clone();
        async move {
            let Ok(mut connection) = h2::server::handshake(stream).await else { return };
            while let Some(Ok((request, mut respond))) = connection.accept().await {
                count.fetch_add(1, Ordering::SeqCst);
                let agent = request.headers()["user-agent"].to_str().unwrap().to_owned();
                assert!(agent.starts_with("kube-probe/"), "{agent}");
                let mut response = respond.send_response(Response::new(()), false).unwrap();
                response.send_data(Bytes::from(vec![0, 0, 0, 0, 2, 8, status]), false).unwrap();
                let status = [("grpc-status".parse().unwrap(), "0".parse().unwrap())];
                response.send_trailers(status.into_iter().collect()).unwrap();
            }
        }
    })
    .await;
    (address, seen)
}

#[tokio::test]
async fn grpc_probes_call_the_health_service() {
    let json = r#"{"grpc":{"service":"svc.X"},"periodSeconds":1,"timeoutSeconds":3600}"#;
    assert!(ready(http2_app(1).await.0, json, &[]).await);
    assert!(!ready(http2_app(2).await.0, json, &[]).await);
    let http1 = App::start().await.address;
    assert!(!ready(http1, json, &[]).await, "no gRPC server");
}

#[tokio::test]
async fn auto_detection_finds_http2_and_probes_an_http1_app_once() {
    let json = r#"{"httpGet":{"path":"/ready"},"periodSeconds":1,"timeoutSeconds":3600}"#;
    let detect = ("ENABLE_HTTP2_AUTO_DETECTION", "true");
    for (mode, requests) in [("better", 1), ("strict", 2)] {
        let (app, seen) = http2_app(1).await;
        assert!(ready(app, json, &[detect, ("ZEROSCALE_COMPAT", mode)]).await);
        assert_eq!(seen.load(Ordering::SeqCst), requests, "{mode}");
    }
    for (mode, prefaces) in [("better", 1), ("strict", 3)] {
        let seen = App::start().await;
        let app = seen.address;
        let changes = [("SERVING_READINESS_PROBE", json), detect, ("ZEROSCALE_COMPAT", mode)];
        let program = SidecarProcess::start(app, &changes);
        let mut gets = 0;
        for _ in 0..3 {
            assert!(response(program.main, PROBE).await.starts_with("HTTP/1.1 200"));
        }
        let mut found = 0;
        for head in seen.take_heads() {
            found += usize::from(head.starts_with("PRI "));
            gets += usize::from(head.starts_with("GET /ready"));
        }
        assert_eq!((found, gets), (prefaces, 3), "{mode}");
    }
}
