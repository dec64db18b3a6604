//! Shutdown: the quiet period, in-flight requests, tunnels, and the order in which ports close.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::wire::h1;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

const PROBE: &str = "GET / HTTP/1.1\r\nhost: a\r\nuser-agent: kube-probe/1\r\nk-network-probe: queue\r\n\r\n";
const INGRESS: &str = "GET / HTTP/1.1\r\nhost: a\r\nk-network-probe: probe\r\nk-network-hash: h\r\n\r\n";
const HOOK: &str = "GET /wait-for-drain HTTP/1.1\r\nhost: a\r\n\r\n";
const HOOK_ATTACHED: &str = "Attached drain handler from user-container";
const LEASE_PORT: (&str, &str) = SidecarProcess::LEASE_PORT;

/// A sidecar with a quiet period of `settle`, in front of an app that responds at once.
async fn settling(settle: &str) -> SidecarProcess {
    SidecarProcess::start(App::start().await.address, &[("ZEROSCALE_DRAIN_SETTLE", settle), LEASE_PORT])
}

#[track_caller]
fn assert_at_least(began: Instant, millis: u64) {
    assert!(began.elapsed() >= Duration::from_millis(millis), "{:?}", began.elapsed());
}

/// The status line of a response on a connection of its own.
async fn status(address: SocketAddr, request: &str) -> String {
    let mut stream = send(address, request).await;
    let response = read_until(&mut stream, "\r\n\r\n").await;
    response.lines().next().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn without_traffic_it_exits_after_the_quiet_period_and_logs_that() {
    let program = settling("500ms").await;
    let began = Instant::now();
    program.assert_stops().await;
    assert_at_least(began, 490);
    let lines = program.lines();
    for said in [
        "Received TERM signal, attempting to gracefully shutdown servers.",
        "Sleeping 500ms to allow K8s propagation of non-ready state",
        "Shutdown complete, exiting...",
    ] {
        assert!(lines.iter().any(|line| line.contains(said)), "{said}: {lines:#?}");
    }
}

/// Connections at every stage before a request.
async fn idle_connections(main: SocketAddr) -> Vec<TcpStream> {
    let mut idle = Vec::new();
    for sent in ["", "GET / HTTP/1.1\r\nhost: half", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"] {
        idle.push(send(main, sent).await);
    }
    // Connections are accepted in order, so this response shows that the sidecar has the others.
    let mut kept = send(main, GET).await;
    assert_ok(&mut kept).await;
    idle.push(kept);
    idle
}

#[tokio::test]
async fn idle_connections_delay_shutdown_only_by_their_linger() {
    let program = settling("500ms").await;
    // A collector that never finishes its question, and one that reads no response.
    let _unfinished = send(program.metrics, "GET /metr").await;
    let _unread = send(program.metrics, "GET /metrics HTTP/1.1\r\nhost: a\r\n\r\n").await;
    let _unfinished_hook = send(program.admin, "GET /wai").await;
    let _idle = idle_connections(program.main).await;
    let began = Instant::now();
    program.assert_stops().await;
    assert_at_least(began, 2490);
}

#[tokio::test(start_paused = true)]
async fn the_linger_of_idle_connections_is_short() {
    pace_clock();
    let sidecar = TestSidecar::start(App::start().await.address, 0).await;
    let _idle = idle_connections(sidecar.address).await;
    let began = Instant::now();
    sidecar.shutdown.drain();
    timeout(TIMEOUT, sidecar.ended).await.unwrap().unwrap();
    assert!((2000..3500).contains(&began.elapsed().as_millis()), "{:?}", began.elapsed());
}

#[tokio::test]
async fn probes_fail_during_the_quiet_period_and_requests_extend_it() {
    let program = settling("800ms").await;
    program.lease("1h").await;
    program.begin_drain().await;
    sleep(Duration::from_millis(400)).await;
    let requested = Instant::now();
    assert!(status(program.main, GET).await.starts_with("HTTP/1.1 200"), "late requests are served");
    for probe in [PROBE, INGRESS] {
        let mut stream = send(program.main, probe).await;
        let response = read_until(&mut stream, "down\n").await;
        assert!(response.starts_with("HTTP/1.1 503") && response.ends_with("\r\n\r\nshutting down\n"), "{response}");
    }
    program.lease("0").await;
    // Probes that counted would keep the port open for 200 s.
    let probe = async || h1::fetch(program.main, PROBE.as_bytes()).await.map(|response| response.status).ok();
    let last = poll(TIMEOUT, probe, |status| *status != Some(503)).await.expect("the port closes");
    assert_eq!(last, None);
    assert_at_least(requested, 790);
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test]
async fn steady_traffic_extends_the_drain_to_two_thirds_of_the_timeout_at_most() {
    let program = SidecarProcess::start(App::start().await.address, &[("REVISION_TIMEOUT_SECONDS", "3"), LEASE_PORT]);
    program.lease("1h").await;
    let began = Instant::now();
    program.begin_drain().await;
    // The quiet period is a second, so a request after that extends it to the limit.
    sleep(Duration::from_secs(1)).await;
    assert_ok(&mut send(program.main, GET).await).await;
    program.lease("0").await;
    let traffic = async {
        while let Ok(mut stream) = TcpStream::connect(program.main).await {
            stream.write_all(GET.as_bytes()).await.unwrap();
            assert_ok(&mut stream).await;
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, traffic).await.expect("the port closes");
    assert_at_least(began, 1990);
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test]
async fn requests_in_flight_finish_while_only_the_main_port_is_closed() {
    let app = App::gated().await;
    let program = SidecarProcess::start(app.address, &[("ZEROSCALE_DRAIN_SETTLE", "300ms")]);
    let mut client = send(program.main, GET).await;
    until("the request is at the app", || app.in_flight() == 1).await;
    program.terminate();
    until_closed(program.main).await;
    // The other ports get the time to close, which they must not use.
    sleep(Duration::from_millis(300)).await;
    let scrape = "GET /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
    assert!(status(program.metrics, scrape).await.starts_with("HTTP/1.1 200"), "the scraped port is closed last");
    assert!(status(program.admin, HOOK).await.starts_with("HTTP/1.1 200"), "the quiet time is over: no wait");
    app.release();
    let (response, ended) = read_to_end(&mut client).await;
    assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("ok") && ended, "{response}");
    assert!(response.to_lowercase().contains("connection: close"), "{response}");
    assert_eq!(program.exit_code().await, 0);
}

async fn with_tunnel(tunnel_timeout: &str) -> (SidecarProcess, TcpStream) {
    let changes = [("ZEROSCALE_DRAIN_SETTLE", "200ms"), ("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT", tunnel_timeout)];
    let program = SidecarProcess::start(App::start().await.address, &changes);
    let mut tunnel = send(program.main, UPGRADE).await;
    assert!(read_until(&mut tunnel, "\r\n\r\n").await.starts_with("HTTP/1.1 101"));
    (program, tunnel)
}

#[tokio::test]
async fn a_tunnel_delays_shutdown_until_its_timeout() {
    let (program, mut tunnel) = with_tunnel("1h").await;
    program.terminate();
    until_closed(program.main).await;
    // The tunnel gets the time to close, which it must not use.
    sleep(Duration::from_millis(500)).await;
    tunnel.write_all(b"still").await.unwrap();
    assert_eq!(read_until(&mut tunnel, "still").await, "still");

    let (program, _tunnel) = with_tunnel("1s").await;
    let began = Instant::now();
    program.assert_stops().await;
    assert_at_least(began, 1190);
}

#[tokio::test]
async fn the_drain_hook_without_sigterm_is_cancelled_after_a_second() {
    let program = settling("1h").await;
    for calls in 1..=2 {
        let began = Instant::now();
        let hook = async {
            assert!(status(program.admin, HOOK).await.starts_with("HTTP/1.1 200"));
            assert_at_least(began, 990);
            assert!(status(program.main, PROBE).await.starts_with("HTTP/1.1 200"), "ready again");
        };
        let meanwhile = async {
            program.logged_lines(HOOK_ATTACHED, calls).await;
            assert!(status(program.main, GET).await.starts_with("HTTP/1.1 200"));
            let after = poll(TIMEOUT, async || probed(&program).await, |status| *status != 503).await.unwrap();
            assert_eq!(after, 200);
            assert_at_least(began, 990);
        };
        tokio::join!(hook, meanwhile);
    }
}

#[tokio::test]
async fn the_hook_with_term_returns_when_the_quiet_time_is_over() {
    let program = settling("1500ms").await;
    program.lease("1h").await;
    let began = Instant::now();
    // TERM would have to follow the hook within a second, so that order is tested in paused time.
    program.begin_drain().await;
    let mut hook = send(program.admin, "POST /wait-for-drain HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n").await;
    program.logged(HOOK_ATTACHED).await;
    program.lease("0").await;
    let (response, ended) = read_to_end(&mut hook).await;
    assert!(response.starts_with("HTTP/1.1 200") && response.contains("content-length: 0") && ended, "{response}");
    assert!(
        !response.to_lowercase().contains("connection: close"),
        "it went out before its port was closed: {response}"
    );
    assert_at_least(began, 1490);
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test]
async fn an_http2_client_gets_goaway_without_an_error() {
    let program = settling("300ms").await;
    let stream = TcpStream::connect(program.main).await.unwrap();
    let (mut client, mut connection) = h2::client::handshake(stream).await.unwrap();
    let mut pings = connection.ping_pong().unwrap();
    let driver = tokio::spawn(connection);
    timeout(TIMEOUT, pings.ping(h2::Ping::opaque())).await.expect("the sidecar has the connection").unwrap();
    program.terminate();
    timeout(TIMEOUT, driver).await.expect("the connection ends").unwrap().expect("it ends without an error");
    let request = http::Request::get("http://a/x").body(()).unwrap();
    let refusal = client.send_request(request, true).unwrap_err();
    assert!(refusal.is_go_away() && refusal.reason() == Some(h2::Reason::NO_ERROR), "{refusal:?}");
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test(start_paused = true)]
async fn requests_that_arrived_before_the_close_are_served() {
    pace_clock();
    let quiet = Duration::from_secs(2);
    let rules = policy::sidecar::drain::Rules::new(model::compat::Compat::Better, Some(quiet), None);
    let sidecar = TestSidecar::with(App::start().await.address, 0, |config| config.drain = rules).await;
    let mut kept = Vec::new();
    for _ in 0..8 {
        let mut stream = send(sidecar.address, GET).await;
        assert_ok(&mut stream).await;
        kept.push(stream);
    }
    sidecar.shutdown.drain();
    sleep(quiet / 2).await;
    // Nothing yields before the jump, so the sidecar finds the requests and the end of the quiet period together.
    for stream in &kept {
        assert_eq!(stream.try_write(GET.as_bytes()).unwrap(), GET.len());
    }
    tokio::time::advance(quiet).await;
    for stream in &mut kept {
        assert_ok(stream).await;
    }
    drop(kept);
    timeout(TIMEOUT, sidecar.ended).await.unwrap().unwrap();
}

/// The status of a readiness probe.
async fn probed(program: &SidecarProcess) -> u16 {
    h1::fetch(program.main, PROBE.as_bytes()).await.expect("probes are always answered").status
}

#[tokio::test]
async fn an_app_that_is_restarted_with_the_hook_and_without_term_is_ready_with_the_next_probe() {
    let app = App::at(closed_address()).await;
    let program = SidecarProcess::start(app.address, &[]);
    assert_eq!(probed(&program).await, 200);
    // What the kubelet does when a container is to be restarted, not the pod.
    assert!(status(program.admin, HOOK).await.starts_with("HTTP/1.1 200"));
    app.stop().await;
    let returned = async {
        sleep(Duration::from_secs(3)).await;
        App::at(app.address).await;
    };
    // One asks while the app is down, and waits; what it is told may be either.
    let (waiting, ()) = tokio::join!(h1::fetch(program.main, PROBE.as_bytes()), returned);
    assert!([200, 503].contains(&waiting.unwrap().status));
    assert_eq!(probed(&program).await, 200, "the first probe after its return");
    assert!(status(program.main, GET).await.starts_with("HTTP/1.1 200"), "and it is served");
}

/// A collector that accepts and says nothing.
async fn silent_collector() -> (SocketAddr, Arc<AtomicUsize>) {
    let connections = Arc::new(AtomicUsize::new(0));
    let count = connections.clone();
    let address = listen(move |stream| {
        count.fetch_add(1, Ordering::SeqCst);
        async move {
            std::future::pending::<()>().await;
            drop(stream);
        }
    })
    .await;
    (address, connections)
}

#[tokio::test]
async fn hanging_collectors_do_not_delay_shutdown() {
    for protocol in ["http/protobuf", "grpc"] {
        let (collector, connections) = silent_collector().await;
        let exporter = format!(
            r#"{{"protocol":"{protocol}","endpoint":"http://{collector}/v1/x","exportInterval":100000000,"samplingRate":1}}"#
        );
        let observability = format!(r#"{{"requestMetrics":{exporter},"tracing":{exporter}}}"#);
        let changes = [
            ("ZEROSCALE_DRAIN_SETTLE", "500ms"),
            ("OBSERVABILITY_CONFIG", observability.as_str()),
            ("OTEL_EXPORTER_OTLP_TIMEOUT", "3600000"),
        ];
        let program = SidecarProcess::start(App::start().await.address, &changes);
        assert!(status(program.main, GET).await.starts_with("HTTP/1.1 200"));
        until("the collector is spoken to", || connections.load(Ordering::SeqCst) > 0).await;
        let began = Instant::now();
        program.assert_stops().await;
        assert_at_least(began, 490);
    }
}

#[tokio::test]
async fn a_stalled_metrics_reader_does_not_delay_shutdown() {
    let port = closed_address();
    let observability = format!(r#"{{"requestMetrics":{{"protocol":"prometheus","endpoint":"{port}"}}}}"#);
    let changes = [("ZEROSCALE_DRAIN_SETTLE", "500ms"), ("OBSERVABILITY_CONFIG", observability.as_str())];
    let program = SidecarProcess::start(App::start().await.address, &changes);
    let mut held = Vec::new();
    until("the metrics port opens", || std::net::TcpStream::connect(port).is_ok()).await;
    let page = "GET /metrics HTTP/1.1\r\nhost: a\r\n\r\n";
    assert!(status(port, page).await.starts_with("HTTP/1.1 200"));
    for asks in ["", "GET /metr", page, &page.repeat(2000)] {
        held.push(send(port, asks).await);
    }
    let began = Instant::now();
    program.assert_stops().await;
    assert_at_least(began, 490);
}

const INJECTED: (&str, &str) = ("ZEROSCALE_TOKEN_FILE", "/no/such/token");
const EVENTS: &str = "GET / HTTP/1.1\r\nhost: a\r\naccept: text/event-stream\r\n\r\n";

/// A sidecar with these variables that has begun to drain, and a client whose request waits at the app.
async fn draining(request: &str, variables: &[(&str, &str)]) -> (App, SidecarProcess, TcpStream) {
    let app = App::gated().await;
    let common = [("ZEROSCALE_DRAIN_SETTLE", "0s"), ("ZEROSCALE_APP_PROTOCOL", "http1"), LEASE_PORT];
    let program = SidecarProcess::start(app.address, &[&common, variables].concat());
    let client = send(program.main, request).await;
    until("the request is at the app", || app.in_flight() == 1).await;
    program.terminate();
    until_closed(program.main).await;
    (app, program, client)
}

#[tokio::test]
async fn at_its_deadline_an_injected_sidecar_releases_the_hook_and_leaves_open_requests_to_the_app() {
    for (request, limit) in [
        (GET, "ZEROSCALE_DRAIN_DEADLINE"),
        (EVENTS, "ZEROSCALE_DRAIN_DEADLINE"),
        (EVENTS, "ZEROSCALE_DRAIN_STREAM_GRACE"),
    ] {
        let began = Instant::now();
        let (app, program, mut client) = draining(request, &[INJECTED, (limit, "700ms")]).await;
        assert!(status(program.admin, HOOK).await.starts_with("HTTP/1.1 200"));
        assert_at_least(began, 700);
        app.release();
        assert_ok(&mut client).await;
        drop(client);
        assert_eq!(program.exit_code().await, 0);
    }
}

#[tokio::test]
async fn neither_a_tunnel_nor_a_lease_holds_the_hook_beyond_the_deadline() {
    let variables =
        [INJECTED, LEASE_PORT, ("ZEROSCALE_DRAIN_DEADLINE", "500ms"), ("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT", "1h")];
    let program = SidecarProcess::start(App::start().await.address, &variables);
    let mut tunnel = send(program.main, UPGRADE).await;
    assert!(read_until(&mut tunnel, "\r\n\r\n").await.starts_with("HTTP/1.1 101"));
    program.lease("1h").await;
    program.terminate();
    until_closed(program.main).await;
    assert!(status(program.admin, HOOK).await.starts_with("HTTP/1.1 200"));
    tunnel.write_all(b"still").await.unwrap();
    assert_eq!(read_until(&mut tunnel, "still").await, "still");
    drop(tunnel);
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test]
async fn the_grace_for_streams_does_not_shorten_a_request() {
    let (app, program, mut client) = draining(GET, &[("ZEROSCALE_DRAIN_STREAM_GRACE", "0s")]).await;
    app.release();
    assert_ok(&mut client).await;
    drop(client);
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test]
async fn any_other_sidecar_exits_at_its_deadline() {
    let (_app, program, _client) = draining(GET, &[("ZEROSCALE_DRAIN_DEADLINE", "200ms")]).await;
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test]
async fn a_drain_for_sessions_accepts_requests_while_a_tunnel_is_open() {
    let variables = [INJECTED, ("ZEROSCALE_DRAIN_SETTLE", "0s"), ("ZEROSCALE_DRAIN_SESSIONS", "true")];
    let program = SidecarProcess::start(App::start().await.address, &variables);
    let mut tunnel = send(program.main, UPGRADE).await;
    assert!(read_until(&mut tunnel, "\r\n\r\n").await.starts_with("HTTP/1.1 101"));
    program.terminate();
    // Without the setting, the port closes at once.
    let began = Instant::now();
    while began.elapsed().as_millis() < 500 {
        assert_ok(&mut send(program.main, GET).await).await;
    }
    drop(tunnel);
    assert_eq!(program.exit_code().await, 0);
}
