//! The app restarts under load: new requests wait, and interrupted ones are retried only when that is safe.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::wire::h1::{Conn, Response};
use tests::support::*;

const GET: &str = "GET /work HTTP/1.1\r\nhost: a\r\n\r\n";
const POST: &str = "POST /work HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nhello";
/// Its response starts at once.
const STREAM: &str = "GET /stream HTTP/1.1\r\nhost: a\r\n\r\n";

const CHUNKED: &[u8] = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n4\r\npart\r\n";
/// Requests that arrive during the outage, and the least time between two.
const HELD: usize = 99;
const PACE: Duration = Duration::from_millis(20);

#[tokio::test]
async fn a_restart_of_the_app_fails_only_requests_in_flight() {
    tokio::join!(restart("0"), restart("20"));
}

async fn restart(limit: &str) {
    let address = closed_address();
    let (app, received) = start_app(address, false).await;
    // The default time for retries has its own test. Here a slow machine must not use it up.
    let sidecar =
        SidecarProcess::start(address, &[("CONTAINER_CONCURRENCY", limit), ("ZEROSCALE_CONNECT_RETRY", "1h")]);

    let mut get = request(sidecar.main, GET).await;
    let mut post = request(sidecar.main, POST).await;
    let mut stream = request(sidecar.main, STREAM).await;
    until("the app has all three requests", || received.load(Ordering::SeqCst) == 3).await;
    stream.more().await.unwrap();
    app.stop().await;
    until_closed(address).await;

    let refused = post.response().await.unwrap();
    assert_eq!((refused.status, refused.field("x-zeroscale-reason")), (502, "reset_before_answer"), "limit {limit}");
    let cut = stream.response().await.unwrap();
    assert_eq!((cut.status, cut.whole), (200, false), "limit {limit}");

    let mut held = Vec::new();
    let mut pace = tokio::time::interval(PACE);
    for text in [GET, POST, STREAM].into_iter().cycle().take(HELD) {
        pace.tick().await;
        held.push(request(sidecar.main, text).await);
    }
    let (_app, received) = start_app(address, true).await;
    assert_served(get.response().await.unwrap(), limit);
    for mut connection in held {
        assert_served(connection.response().await.unwrap(), limit);
    }
    assert_eq!(received.load(Ordering::SeqCst), HELD + 1, "limit {limit}: only the GET is sent again");
}

fn assert_served(response: Response, limit: &str) {
    assert!(response.status == 200 && response.whole, "limit {limit}: {}", response.summary());
}

async fn request(sidecar: SocketAddr, text: &str) -> Conn {
    let mut connection = Conn::open(sidecar).await.unwrap();
    connection.send(text.as_bytes()).await.unwrap();
    connection
}

/// An app that counts its requests. Unless it `finishes` them, they stay in flight until it stops.
async fn start_app(address: SocketAddr, finishes: bool) -> (TcpServer, Arc<AtomicUsize>) {
    let received = Arc::new(AtomicUsize::new(0));
    let count = received.clone();
    let server = TcpServer::start(address, move |stream| serve(Conn::over(stream), count.clone(), finishes)).await;
    (server, received)
}

async fn serve(mut connection: Conn, received: Arc<AtomicUsize>, finishes: bool) {
    while let Some((head, _)) = connection.request().await {
        received.fetch_add(1, Ordering::SeqCst);
        if finishes || head.start.starts_with("GET /stream") {
            connection.send(CHUNKED).await.unwrap();
        }
        if finishes {
            connection.send(b"0\r\n\r\n").await.unwrap();
        }
    }
}
