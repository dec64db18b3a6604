//! Shutdown: the quiet period, in-flight requests, tunnels, and the order in which ports close.

use rustix::process::Signal;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::local::jitter::lateness;
use tests::support::wire::h1;
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

const PROBE: &str = "GET / HTTP/1.1\r\nhost: a\r\nuser-agent: kube-probe/1\r\nk-network-probe: queue\r\n\r\n";
const INGRESS: &str = "GET / HTTP/1.1\r\nhost: a\r\nk-network-probe: probe\r\nk-network-hash: h\r\n\r\n";
const HOOK: &str = "GET /wait-for-drain HTTP/1.1\r\nhost: a\r\n\r\n";
const SLOW: &str = "GET /work/1500 HTTP/1.1\r\nhost: a\r\n\r\n";

/// A sidecar with a quiet time of `settle`, which has been told to end.
async fn ending(settle: &str, before: impl AsyncFnOnce(&SidecarProcess)) -> (SidecarProcess, Instant) {
    lateness();
    let program = SidecarProcess::start(App::start().await.address, &[("ZEROSCALE_DRAIN_SETTLE", settle)]);
    before(&program).await;
    let began = Instant::now();
    program.terminate();
    (program, began)
}

/// In milliseconds; later by as much as this machine delays a handful of steps.
fn within(took: Duration, from: u64, to: u64) -> bool {
    let late = lateness() * 10;
    took >= Duration::from_millis(from) && took < Duration::from_millis(to) + late
}

/// The status line of a response on a connection of its own.
async fn status(address: SocketAddr, request: &str) -> String {
    let mut stream = send(address, request).await;
    let response = read_until(&mut stream, "\r\n\r\n").await;
    response.lines().next().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn without_traffic_it_exits_after_the_quiet_period_and_logs_that() {
    let (program, began) = ending("500ms", async |_| {}).await;
    assert_eq!(program.exit_code().await, 0);
    assert!(within(began.elapsed(), 490, 1500), "{:?}", began.elapsed());
    let lines = program.lines();
    for said in [
        "Received TERM signal, attempting to gracefully shutdown servers.",
        "Sleeping 500ms to allow K8s propagation of non-ready state",
        "Shutdown complete, exiting...",
    ] {
        assert!(lines.iter().any(|line| line.contains(said)), "{said}: {lines:#?}");
    }
}

#[tokio::test]
async fn idle_connections_delay_shutdown_only_by_their_linger() {
    let mut held = Vec::new();
    let (program, began) = ending("500ms", async |program| {
        let mut kept = send(program.main, GET).await;
        assert!(read_until(&mut kept, "ok").await.contains("200 OK"));
        held.push(kept);
        held.push(send(program.main, "").await);
        held.push(send(program.main, "GET / HTTP/1.1\r\nhost: half").await);
        held.push(send(program.main, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await);
        // A collector that never finishes its question, and one that reads no response.
        held.push(send(program.metrics, "GET /metr").await);
        held.push(send(program.metrics, "GET /metrics HTTP/1.1\r\nhost: a\r\n\r\n").await);
        held.push(send(program.admin, "GET /wai").await);
        sleep(Duration::from_millis(50)).await;
    })
    .await;
    assert_eq!(program.exit_code().await, 0);
    assert!(within(began.elapsed(), 2490, 4000), "{:?}", began.elapsed());
}

#[tokio::test]
async fn probes_fail_during_the_quiet_period_and_requests_extend_it() {
    let (program, began) = ending("800ms", async |_| {}).await;
    sleep(Duration::from_millis(400)).await;
    assert!(status(program.main, GET).await.starts_with("HTTP/1.1 200"), "late requests are served");
    for probe in [PROBE, INGRESS] {
        let mut stream = send(program.main, probe).await;
        let response = read_until(&mut stream, "down\n").await;
        assert!(response.starts_with("HTTP/1.1 503") && response.ends_with("\r\n\r\nshutting down\n"), "{response}");
    }
    sleep(Duration::from_millis(300)).await;
    // This one does not count.
    assert!(status(program.main, PROBE).await.starts_with("HTTP/1.1 503"));
    assert_eq!(program.exit_code().await, 0);
    assert!(within(began.elapsed(), 1190, 2100), "{:?}", began.elapsed());
}

#[tokio::test]
async fn steady_traffic_extends_the_drain_to_two_thirds_of_the_timeout_at_most() {
    let program = SidecarProcess::start(App::start().await.address, &[("REVISION_TIMEOUT_SECONDS", "3")]);
    let address = program.main;
    let client = tokio::spawn(async move {
        let mut served = 0;
        // Until the port is closed; no request may be lost on the way.
        loop {
            let Ok(mut stream) = TcpStream::connect(address).await else { return served };
            stream.write_all(GET.as_bytes()).await.unwrap();
            let response = read_until(&mut stream, "ok").await;
            assert!(response.starts_with("HTTP/1.1 200"), "{response}");
            served += 1;
            sleep(Duration::from_millis(50)).await;
        }
    });
    sleep(Duration::from_millis(200)).await;
    let began = Instant::now();
    program.assert_stops().await;
    assert!(within(began.elapsed(), 1990, 2900), "{:?}", began.elapsed());
    assert!(client.await.unwrap() > 20);
}

#[tokio::test]
async fn requests_in_flight_finish_while_only_the_main_port_is_closed() {
    let mut held = Vec::new();
    let (program, began) = ending("300ms", async |program| {
        held.push(send(program.main, SLOW).await);
        sleep(Duration::from_millis(100)).await;
    })
    .await;
    sleep(Duration::from_millis(600)).await;
    assert!(TcpStream::connect(program.main).await.is_err(), "the main port is closed first");
    let scrape = "GET /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
    assert!(status(program.metrics, scrape).await.starts_with("HTTP/1.1 200"), "the scraped port is closed last");
    assert!(status(program.admin, HOOK).await.starts_with("HTTP/1.1 200"), "the quiet time is over: no wait");
    let (response, ended) = read_to_end(&mut held[0]).await;
    assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("ok") && ended, "{response}");
    assert!(response.to_lowercase().contains("connection: close"), "{response}");
    assert_eq!(program.exit_code().await, 0);
    assert!(within(began.elapsed(), 1300, 2400), "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_tunnel_delays_shutdown_until_its_timeout() {
    let changes = [("ZEROSCALE_DRAIN_SETTLE", "200ms"), ("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT", "1s")];
    let program = SidecarProcess::start(App::start().await.address, &changes);
    let mut tunnel = send(program.main, UPGRADE).await;
    assert!(read_until(&mut tunnel, "\r\n\r\n").await.starts_with("HTTP/1.1 101"));
    let began = Instant::now();
    program.terminate();
    sleep(Duration::from_millis(700)).await;
    tunnel.write_all(b"still").await.unwrap();
    let mut echo = [0; 5];
    tunnel.read_exact(&mut echo).await.unwrap();
    assert_eq!(&echo, b"still");
    assert_eq!(program.exit_code().await, 0);
    assert!(within(began.elapsed(), 1190, 2200), "{:?}", began.elapsed());
}

#[tokio::test]
async fn the_drain_hook_without_sigterm_is_cancelled_after_a_second() {
    let program = SidecarProcess::start(App::start().await.address, &[]);
    for _ in 0..2 {
        let began = Instant::now();
        let hook = status(program.admin, HOOK);
        let between = async {
            sleep(Duration::from_millis(300)).await;
            assert!(status(program.main, PROBE).await.starts_with("HTTP/1.1 503"));
            assert!(status(program.main, GET).await.starts_with("HTTP/1.1 200"));
        };
        let (response, ()) = tokio::join!(hook, between);
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        assert!(within(began.elapsed(), 990, 1500), "{:?}", began.elapsed());
        assert!(status(program.main, PROBE).await.starts_with("HTTP/1.1 200"), "ready again");
    }
    assert!(program.lines().iter().any(|line| line.contains("Attached drain handler from user-container")));
}

#[tokio::test]
async fn the_hook_with_term_returns_when_the_quiet_time_is_over() {
    let changes = [("ZEROSCALE_DRAIN_SETTLE", "1500ms")];
    let program = SidecarProcess::start(App::start().await.address, &changes);
    let began = Instant::now();
    let mut hook = send(program.admin, "POST /wait-for-drain HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n").await;
    sleep(Duration::from_millis(300)).await;
    program.terminate();
    let (response, ended) = read_to_end(&mut hook).await;
    assert!(response.starts_with("HTTP/1.1 200") && response.contains("content-length: 0") && ended, "{response}");
    assert!(
        !response.to_lowercase().contains("connection: close"),
        "it went out before its port was closed: {response}"
    );
    assert!(within(began.elapsed(), 1490, 2000), "{:?}", began.elapsed());
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test]
async fn an_http2_client_gets_goaway_without_an_error() {
    let program = SidecarProcess::start(App::start().await.address, &[("ZEROSCALE_DRAIN_SETTLE", "300ms")]);
    let stream = TcpStream::connect(program.main).await.unwrap();
    let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
    let driver = tokio::spawn(connection);
    let began = Instant::now();
    program.terminate();
    sleep(Duration::from_millis(600)).await;
    let request = http::Request::get("http://a/x").body(()).unwrap();
    // After the GOAWAY a client opens no stream here.
    let refused = match client.send_request(request, true) {
        Err(_) => true,
        Ok((response, _)) => response.await.is_err(),
    };
    assert!(refused);
    driver.await.unwrap().expect("the connection ended with a GOAWAY without an error");
    assert_eq!(program.exit_code().await, 0);
    assert!(within(began.elapsed(), 290, 1500), "{:?}", began.elapsed());
}

#[tokio::test]
async fn requests_that_arrived_before_the_close_are_served() {
    let mut kept = Vec::new();
    let (program, _) = ending("2s", async |program| {
        for _ in 0..8 {
            let mut stream = send(program.main, GET).await;
            assert!(read_until(&mut stream, "ok").await.contains("200 OK"));
            kept.push(stream);
        }
    })
    .await;
    program.logged("Sleeping 2s").await;
    // It finds at once that the quiet time is over and that requests are there.
    program.signal(Signal::STOP);
    for stream in &mut kept {
        stream.write_all(GET.as_bytes()).await.unwrap();
    }
    sleep(Duration::from_millis(2500)).await;
    program.signal(Signal::CONT);
    for stream in &mut kept {
        let response = read_until(stream, "ok").await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response:?}");
    }
    assert_eq!(program.exit_code().await, 0);
}

/// Readiness as the activator asks for it: its status, and how long it took.
async fn probed(program: &SidecarProcess) -> (u16, Duration) {
    let began = Instant::now();
    let response = h1::fetch(program.main, PROBE.as_bytes()).await.expect("probes are always answered");
    (response.status, began.elapsed())
}

#[tokio::test]
async fn an_app_that_is_restarted_with_the_hook_and_without_term_is_ready_with_the_next_probe() {
    let app = App::at(closed_address()).await;
    let program = SidecarProcess::start(app.address, &[]);
    assert_eq!(probed(&program).await.0, 200);
    // What the kubelet does when a container is to be restarted, not the pod.
    assert!(status(program.admin, HOOK).await.starts_with("HTTP/1.1 200"));
    app.stop().await;
    let returned = async {
        sleep(Duration::from_secs(3)).await;
        App::at(app.address).await;
        Instant::now()
    };
    // One asks while the app is down, and waits; what it is told may be either.
    let (waiting, returned) = tokio::join!(h1::fetch(program.main, PROBE.as_bytes()), returned);
    assert!([200, 503].contains(&waiting.unwrap().status));
    let (ready, took) = probed(&program).await;
    assert_eq!(ready, 200, "the first probe after its return");
    assert!(took < Duration::from_millis(1000), "{took:?}");
    assert!(status(program.main, GET).await.starts_with("HTTP/1.1 200"), "and it is served");
    assert!(returned.elapsed() < Duration::from_secs(2), "{:?}", returned.elapsed());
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
        let changes = [("ZEROSCALE_DRAIN_SETTLE", "500ms"), ("OBSERVABILITY_CONFIG", observability.as_str())];
        let program = SidecarProcess::start(App::start().await.address, &changes);
        assert!(status(program.main, GET).await.starts_with("HTTP/1.1 200"));
        until("the collector is spoken to", || connections.load(Ordering::SeqCst) > 0).await;
        let began = Instant::now();
        program.assert_stops().await;
        assert!(within(began.elapsed(), 490, 1500), "{protocol}: {:?}", began.elapsed());
    }
}

#[tokio::test]
async fn a_stalled_metrics_reader_does_not_delay_shutdown() {
    let _cpu = cpu::reserve();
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
    assert!(within(began.elapsed(), 490, 1500), "{:?}", began.elapsed());
}

#[tokio::test]
async fn an_injected_sidecar_ends_a_request_without_a_timeout_at_the_drains_bound() {
    let app = listen(|mut stream| async move {
        read_until(&mut stream, "\r\n\r\n").await;
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n.").await.unwrap();
        std::future::pending().await
    });
    let sidecar = TestSidecar::with(app.await, 0, |config, options| {
        config.timeouts.total = model::revision::NO_LIMIT;
        options.token_file = Some("/no/such/token".into());
        options.app_protocol = http_proxy::client::AppProtocol::Http1;
    });
    let sidecar = sidecar.await;
    let mut client = send(sidecar.address, GET).await;
    read_until(&mut client, "\r\n\r\n.").await;
    tokio::time::pause();
    let began = Instant::now();
    sidecar.shutdown.drain();
    tokio::time::timeout(Duration::from_secs(330), sidecar.ended).await.expect("it ends in the grace period").unwrap();
    assert!(began.elapsed() >= Duration::from_secs(300), "{:?}", began.elapsed());
}
