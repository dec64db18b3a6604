//! Real app servers behind the sidecar: load, streams, WebSockets and drain.

mod client;
mod hyper_app;

use bytes::Bytes;
use client::Client;
use http::Method;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::apps::{EVENTS, RealApp};
use tests::support::websocket::{BINARY, CLOSE, Socket, TEXT};
use tests::support::wire::h1::Conn;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::time::{sleep, timeout};

const CLIENTS: usize = 20;
const REQUESTS_EACH: usize = 50;
const BODY_BYTES: usize = 20_000;
/// Requests that begin before a drain, and again during it.
const IN_FLIGHT: usize = 8;

#[tokio::test]
#[ignore = "needs uvicorn"]
async fn uvicorn() {
    let Some(app) = RealApp::uvicorn() else { return };
    serves(app.address).await;
    socket_of_large_frames("uvicorn", app.address).await;
}

#[tokio::test]
#[ignore = "needs gunicorn"]
async fn gunicorn() {
    let Some(app) = RealApp::gunicorn() else { return };
    serves(app.address).await;
}

#[tokio::test]
#[ignore = "needs Node"]
async fn node_with_express() {
    let Some(app) = RealApp::node("express") else { return };
    serves(app.address).await;
    socket_of_large_frames("express with ws", app.address).await;
}

#[tokio::test]
#[ignore = "needs Node"]
async fn node_without_a_framework() {
    let Some(app) = RealApp::node("http") else { return };
    serves(app.address).await;
}

#[tokio::test]
async fn rust_with_hyper() {
    let app = hyper_app::start().await;
    serves(app).await;
    socket_of_large_frames("hyper", app).await;
}

async fn serves(app: SocketAddr) {
    load(app).await;
    stream(app).await;
    drain(app).await;
}

/// Clients that keep their connections, GET and POST in turn; with a limit, so
/// that requests wait for each other too.
async fn load(app: SocketAddr) {
    let changes = [("CONTAINER_CONCURRENCY", "10"), ("ZEROSCALE_QUEUE_DEPTH", "100")];
    let program = SidecarProcess::start(app, &changes);
    let address = program.main;
    let clients: Vec<_> = (0..CLIENTS)
        .map(|number| {
            tokio::spawn(async move {
                let mut client = Client::open(address).await.expect("it listens");
                for turn in 0..REQUESTS_EACH {
                    let body = Bytes::from(format!("{number} {turn} ").repeat(BODY_BYTES / 5));
                    let (status, response) = match turn % 2 {
                        0 => client.get("/").await,
                        _ => client.ask(Method::POST, "/echo", body.clone()).await,
                    }
                    .unwrap_or_else(|error| panic!("client {number}, request {turn}: {error:?}"));
                    assert_eq!(status, 200, "client {number}, request {turn}: {response:?}");
                    assert!(response == if turn % 2 == 0 { Bytes::from("ok") } else { body }, "another's body");
                }
            })
        })
        .collect();
    for client in clients {
        client.await.expect("no request is lost");
    }
}

/// Requests `path` from the app itself, without a sidecar.
async fn ask_app(app: SocketAddr, path: &str) {
    assert!(get(app, path, "").await.starts_with("HTTP/1.1 200"), "{path}");
}

/// Lets the app send each piece only when the one before has arrived, so a piece that is held back stops the stream.
async fn assert_lock_step(app: SocketAddr, mut body: Incoming, pieces: impl IntoIterator<Item = String>) {
    for piece in pieces {
        let mut arrived = Vec::new();
        while arrived.len() < piece.len() {
            let frame = timeout(TIMEOUT, body.frame()).await.expect("it is passed on").expect("the stream goes on");
            arrived.extend(frame.expect("it is not cut").into_data().expect("no trailers"));
        }
        assert_eq!(String::from_utf8_lossy(&arrived), piece);
        ask_app(app, "/next").await;
    }
    assert!(timeout(TIMEOUT, body.frame()).await.expect("the stream ends").is_none());
}

/// Server-sent events, each of which is seen before the next is sent.
async fn stream(app: SocketAddr) {
    let program = SidecarProcess::start(app, &[]);
    let mut client = Client::open(program.main).await.expect("it listens");
    let response = client.begin(Method::GET, "/stream", Bytes::new()).await.expect("a response");
    assert_eq!(
        response.headers()["content-type"].as_bytes().split(|&b| b == b';').next(),
        Some(&b"text/event-stream"[..])
    );
    assert_lock_step(app, response.into_body(), (0..EVENTS).map(|number| format!("data: {number}\n\n"))).await;
}

/// TERM while requests run, come, and go on kept connections: none is lost.
async fn drain(app: SocketAddr) {
    // The quiet period lasts exactly as long as the lease, whatever the traffic.
    let program = SidecarProcess::start(app, &[("ZEROSCALE_DRAIN_SETTLE", "0s"), SidecarProcess::LEASE_PORT]);
    program.lease("1h").await;
    let mut running = begin_requests(program.main).await;
    let served = Counter::default();
    let steady: Vec<_> = (0..4).map(|_| tokio::spawn(repeat_until_refused(program.main, served.clone()))).collect();
    until("the steady clients are served", || served.received() > 20).await;
    program.begin_drain().await;
    // Somebody has not heard yet; they end after the port has closed.
    running.extend(begin_requests(program.main).await);
    let before = served.received();
    until("they are served in the quiet period", || served.received() > before + 20).await;
    program.lease("0").await;
    for client in steady {
        timeout(TIMEOUT, client).await.expect("the port closes").expect("none is lost");
    }
    assert!(program.is_running());
    for _ in &running {
        ask_app(app, "/next").await;
    }
    for mut request in running {
        let response = request.response().await.expect("it is not lost");
        assert_eq!((response.status, response.body.as_slice(), response.whole), (200, &b"done"[..], true));
    }
    assert_eq!(program.exit_code().await, 0);
}

/// Requests that stay in flight until the app gets a `/next` for each.
async fn begin_requests(address: SocketAddr) -> Vec<Conn> {
    let mut requests = Vec::new();
    for _ in 0..IN_FLIGHT {
        requests.push(Conn::over(send(address, "GET /wait HTTP/1.1\r\nhost: a\r\n\r\n").await));
    }
    requests
}

/// Sends requests until the port refuses a connection, and counts the responses. A drain closes each connection after
/// its next response.
async fn repeat_until_refused(address: SocketAddr, served: Counter) {
    while let Some(client) = Client::open(address).await {
        repeat_until_closed(client, &served).await;
    }
}

/// Sends requests on one connection until it closes between two of them, and counts the responses.
async fn repeat_until_closed(mut client: Client, served: &Counter) {
    loop {
        match client.get("/").await {
            Ok((status, body)) => assert_eq!((status, body), (200, Bytes::from("ok"))),
            // Closed; or closed while this one was on its way, which every
            // client of HTTP/1.1 has to expect of an idle connection.
            Err(error) => {
                let before_an_answer = error.is_canceled() || error.is_incomplete_message() || error.is_closed();
                assert!(before_an_answer || is_reset(&error), "{error:?}");
                return;
            }
        }
        served.enter();
        sleep(Duration::from_millis(20)).await;
    }
}

fn is_reset(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| matches!(cause.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe))
}

/// 1 MiB there and back, several on the way at once, and a clean end.
async fn socket_of_large_frames(name: &str, app: SocketAddr) {
    const FRAMES: u8 = 16;
    let program = SidecarProcess::start(app, &[("CONTAINER_CONCURRENCY", "1")]);
    let Socket { mut reader, mut writer } = Socket::open(program.main, "/ws").await.expect("a websocket");
    let sending = tokio::spawn(async move {
        for number in 0..FRAMES {
            writer.send(BINARY, &vec![number; 1 << 20]).await.expect("it is taken");
        }
        writer.send(TEXT, b"that is all").await.expect("it is taken");
        writer
    });
    for number in 0..FRAMES {
        let mut echo = Vec::new();
        while echo.len() < 1 << 20 {
            let frame = reader.next().await.expect("a frame").expect("it goes on");
            // A server may ask whether we are there, and split messages.
            if frame.opcode <= BINARY {
                echo.extend(frame.payload);
            }
        }
        assert!(echo.len() == 1 << 20 && echo.iter().all(|&byte| byte == number), "{name}: frame {number} differs");
    }
    let last = reader.next().await.expect("a frame").expect("it goes on");
    assert_eq!((last.opcode, last.payload.as_slice()), (TEXT, &b"that is all"[..]));
    let mut writer = sending.await.expect("all was sent");
    writer.send(CLOSE, &1000_u16.to_be_bytes()).await.expect("it is taken");
    let close = reader.next().await.expect("a frame").expect("its close frame");
    assert_eq!(close.code(), Some(1000));
    assert_eq!(reader.next().await.expect("a clean end"), None);
    // The one slot is free again.
    drop(writer);
    let mut next = Client::open(program.main).await.expect("it listens");
    assert_eq!(next.get("/").await.expect("a response").0, 200);
}

#[tokio::test]
#[ignore = "needs uvicorn"]
async fn single_bytes_are_passed_on_at_once_in_both_directions() {
    let Some(app) = RealApp::uvicorn() else { return };
    let program = SidecarProcess::start(app.address, &[]);
    let mut client = Client::open(program.main).await.expect("it listens");
    let body = client.begin(Method::GET, "/bytes", Bytes::new()).await.expect("a response").into_body();
    assert_lock_step(app.address, body, vec!["x".to_owned(); EVENTS]).await;
    // And the other way, as chunks of HTTP/1.1.
    let head = "POST /received HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n";
    let mut stream = send(program.main, head).await;
    stream.set_nodelay(true).expect("a socket");
    for _ in 0..EVENTS {
        stream.write_all(b"1\r\nx\r\n").await.expect("it is taken");
        ask_app(app.address, "/wait").await;
    }
    stream.write_all(b"0\r\n\r\n").await.expect("it is taken");
    let response = Conn::over(stream).response().await.expect("a response");
    let lengths: Vec<usize> = serde_json::from_slice(&response.body).expect("the length of each part");
    assert_eq!(lengths, [1; EVENTS]);
}
