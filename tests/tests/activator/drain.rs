//! Shutdown with open streams, WebSockets, and in-flight and queued requests.

use rustix::process::Signal;
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::local::{Instance, TestApp};
use tests::support::websocket::{CLOSE, Socket, TEXT};
use tests::support::wire::dual::{self, Reply};
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// `/ws` echoes, and every other request gets its response once `finish` is cancelled.
async fn app(finish: CancellationToken) -> SocketAddr {
    listen(move |stream| serve(stream, finish.clone())).await
}

async fn serve(mut stream: TcpStream, finish: CancellationToken) {
    let mut first = [0; 7];
    while stream.peek(&mut first).await.is_ok_and(|seen| (1..7).contains(&seen)) {
        sleep(Duration::from_millis(1)).await;
    }
    if first == *b"GET /ws" {
        let head = read_head(&mut stream).await;
        return websocket::serve_echo(stream, &head).await;
    }
    dual::serve(stream, move |_| {
        let finished = finish.clone().cancelled_owned();
        async {
            finished.await;
            Reply::ok("ok")
        }
    })
    .await;
}

fn get(path: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nhost: shop.example\r\n\r\n").into_bytes()
}

#[tokio::test]
async fn a_drain_finishes_requests_and_then_closes_streams_and_websockets() {
    let finish = CancellationToken::new();
    let sidecar = SidecarProcess::start(app(finish.clone()).await, &[("CONTAINER_CONCURRENCY", "3")]);
    let activator = IsolatedActivator::start("--limit 3").unwrap();
    activator.pods(&[sidecar.main]).unwrap();
    let address = activator.address;
    // A websocket that never ends, a stream and a request at the pod,
    let mut socket = Socket::open(address, "/ws").await.expect("a websocket");
    assert_eq!(socket.exchange(TEXT, b"hello").await.expect("an echo").payload, b"hello");
    let stream = TcpStream::connect(address).await.unwrap();
    let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
    let driver = tokio::spawn(connection);
    let (running, _) = client.send_request(h2c::request("GET", "/slow"), true).unwrap();
    let slow = tokio::spawn(async move { h1::fetch(address, &get("/slow")).await });
    activator.until("three are at the pod", |load| load.in_flight == 3).await.unwrap();
    // and others that wait, over both protocols.
    let held: Vec<_> = (0..4).map(|_| tokio::spawn(async move { h1::fetch(address, &get("/slow")).await })).collect();
    let (waiting, _) = client.send_request(h2c::request("GET", "/"), true).unwrap();
    activator.until("five wait", |load| load.held == 5).await.unwrap();
    activator.terminate();
    until_closed(address).await;
    finish.cancel();
    // A GOAWAY: the connection takes no new stream, and ends well after the last.
    let (running, waiting) = (h2c::read(running), h2c::read(waiting));
    let (running, waiting) = (running.await.expect("whole"), waiting.await.expect("whole"));
    assert_eq!((running.status, waiting.status), (200, 200));
    timeout(TIMEOUT, driver).await.expect("it ends").unwrap().expect("a GOAWAY without an error");
    assert!(client.send_request(h2c::request("GET", "/late"), true).is_err(), "no new stream");
    assert_eq!(slow.await.unwrap().expect("a response").status, 200);
    for response in held {
        let response = timeout(TIMEOUT, response).await.expect("in time").unwrap().expect("a response");
        assert!(response.whole && response.status == 200, "held ones are served: {}", response.summary());
        assert_eq!(response.field("connection"), "close");
    }
    // The websocket outlasts the requests, and the drain ends with it.
    assert_eq!(socket.exchange(TEXT, b"still").await.expect("an echo").payload, b"still");
    drop(socket);
    assert_eq!(activator.exit_code().await, 0);

    // A websocket that lasts until the shutdown timeout is closed with going away. It needs a new sidecar, because the
    // app upgrades no pooled connection.
    let sidecar = SidecarProcess::start(app(finish).await, &[]);
    let activator = IsolatedActivator::start("--limit 3 --shutdown-timeout 1000").unwrap();
    activator.pods(&[sidecar.main]).unwrap();
    let mut socket = Socket::open(activator.address, "/ws").await.expect("a websocket");
    let began = Instant::now();
    activator.terminate();
    let close = timeout(TIMEOUT, socket.reader.next()).await.expect("in time").expect("a frame").expect("a frame");
    assert_eq!((close.opcode, close.code()), (CLOSE, Some(1001)));
    assert!(began.elapsed() >= Duration::from_secs(1), "{:?}", began.elapsed());
    socket.writer.send(CLOSE, &1001_u16.to_be_bytes()).await.expect("it is taken");
    assert_eq!(socket.reader.next().await.expect("a clean end"), None);
    drop(socket);
    assert_eq!(activator.exit_code().await, 0);
    assert!(sidecar.is_running(), "the pod is not ours to end");
}

#[tokio::test]
async fn requests_still_held_at_the_shutdown_timeout_get_503() {
    let activator = IsolatedActivator::start("--limit 1 --shutdown-timeout 500").unwrap();
    let address = activator.address;
    let http1 = tokio::spawn(async move { h1::fetch(address, &get("/")).await });
    let http2 = tokio::spawn(async move {
        let client = h2c::Client::open(address).await?;
        client.fetch(h2c::request("GET", "/")).await
    });
    activator.until("both wait", |load| load.held == 2).await.unwrap();
    let began = Instant::now();
    activator.terminate();
    let http1 = timeout(TIMEOUT, http1).await.expect("in time").unwrap().expect("a response");
    assert_eq!((http1.status, http1.field("x-zeroscale-reason"), http1.whole), (503, "draining", true));
    let http2 = timeout(TIMEOUT, http2).await.expect("in time").unwrap().expect("a response");
    assert_eq!((http2.status, http2.field("x-zeroscale-reason")), (503, "draining"));
    assert_eq!(activator.exit_code().await, 0);
    assert!(began.elapsed() >= Duration::from_millis(500), "not before their time is over");
}

#[tokio::test]
async fn zeroscale_run_responds_503_to_held_requests_at_shutdown() {
    let app = TestApp::new("--open-after 600000").unwrap();
    let instance =
        Instance::start("--window 6s --shutdown-timeout 500ms --stop-timeout 500ms", &app.command).await.unwrap();
    let address = instance.address;
    let waiting = tokio::spawn(async move { h1::fetch(address, &get("/")).await });
    instance.until_status("it is held", |status| status.held() == 1).await.unwrap();
    instance.signal(Signal::TERM).unwrap();
    let response = timeout(TIMEOUT, waiting).await.expect("in time").unwrap().expect("a response");
    assert_eq!((response.status, response.field("x-zeroscale-reason"), response.whole), (503, "draining", true));
    let ended = instance.ended().await.unwrap();
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    assert_eq!(instance.processes(), []);
}
