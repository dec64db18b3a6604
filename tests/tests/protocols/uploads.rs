//! An HTTP/2 client's upload that is still arriving when its request goes to the app.

use crate::support::{Client, Proxies, payload};
use bytes::Bytes;
use futures::future::join_all;
use http::{Response, StatusCode, Version};
use http_proxy::client::AppProtocol;
use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::wire::frames::{frame, kind};
use tests::support::wire::h2c;
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// More than a stream's first window, so its end cannot arrive with its head.
const LARGE: usize = 100_000;

/// Sends a POST's head and the first of its two bytes.
async fn begin(client: &h2c::Client, path: &str) -> (h2::client::ResponseFuture, h2::SendStream<Bytes>) {
    let mut request = h2c::request("POST", path);
    request.headers_mut().insert("content-length", 2.into());
    let (response, mut body) = client.begin(request, false).await.unwrap();
    body.send_data("a".into(), false).unwrap();
    (response, body)
}

fn version_and_length(call: Call) -> std::future::Ready<Reply> {
    assert!(call.body == payload(call.body.len()));
    std::future::ready(Reply::ok(format!("{:?} {}", call.version, call.body.len())))
}

#[tokio::test]
async fn it_keeps_its_version_and_can_be_echoed_as_it_comes() {
    let (app, _process) = streamapp::spawn();
    let proxies = Proxies::start(app).await;
    for entry in proxies.entries() {
        let (response, mut body) = begin(&h2c::Client::open(entry).await.unwrap(), "/echo").await;
        let (head, mut echo) = response.await.unwrap().into_parts();
        assert_eq!(head.headers["x-version"], "HTTP/2.0");
        assert_eq!(echo.data().await.unwrap().unwrap(), "a");
        body.send_data("b".into(), true).unwrap();
        assert_eq!(echo.data().await.unwrap().unwrap(), "b");
    }
}

#[tokio::test]
async fn it_reaches_an_http1_app_while_its_client_does_not_read_the_response() {
    let uploads = Counter::default();
    let received = uploads.clone();
    let app = listen(move |mut socket| {
        let received = received.clone();
        async move {
            read_head(&mut socket).await;
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {LARGE}\r\n\r\n");
            socket.write_all(&[head.into_bytes(), payload(LARGE)].concat()).await.unwrap();
            if socket.read_exact(&mut [0; 2]).await.is_ok() {
                received.enter();
            }
        }
    });
    let proxies = Proxies::with(app.await, |config| config.app_protocol = AppProtocol::Http1).await;
    let (response, mut body) = begin(&h2c::Client::open(proxies.sidecar.address).await.unwrap(), "/").await;
    let mut response = response.await.unwrap().into_body();
    // The client's window stays closed, because it releases none of this.
    let mut unreleased = 0;
    while unreleased < 65_535 {
        unreleased += response.data().await.unwrap().unwrap().len();
    }
    body.send_data("b".into(), true).unwrap();
    until("the app has the whole upload", || uploads.received() == 1).await;
}

/// Tomcat ends a connection after a dozen cancels, and Hypercorn after 1,000 requests.
#[tokio::test]
async fn it_has_a_connection_to_itself_which_is_reused_and_then_closed() {
    let connections = Counter::default();
    let requests = Counter::default();
    let (connected, asked) = (connections.clone(), requests.clone());
    let app = listen(move |socket| {
        let (connected, asked) = (connected.clone(), asked.clone());
        async move {
            let _connection = connected.enter();
            let Ok(mut connection) = h2::server::handshake(socket).await else { return };
            let mut open = Vec::new();
            while let Some(Ok((request, mut respond))) = connection.accept().await {
                asked.enter();
                if request.uri().path() == "/hang" {
                    open.push((request, respond));
                } else {
                    tokio::spawn(async move {
                        let mut body = request.into_body();
                        while body.data().await.is_some() {}
                        let _: h2::SendStream<Bytes> = respond.send_response(Response::new(()), true).unwrap();
                    });
                }
            }
        }
    });
    let proxies = Proxies::start(app.await).await;
    let client = h2c::Client::open(proxies.sidecar.address).await.unwrap();
    #[expect(clippy::async_yields_async, reason = "some responses never come")]
    let upload = async |path| {
        let before = requests.received();
        let (response, mut body) = begin(&client, path).await;
        until("the app has the request", || requests.received() > before).await;
        body.send_data("b".into(), true).unwrap();
        response
    };
    h2c::read(upload("/").await).await.unwrap();
    let before = connections.received();
    for _ in 0..600 {
        h2c::read(upload("/").await).await.unwrap();
    }
    // On a slow host, an idle connection may also close between two uploads.
    assert!((1..60).contains(&(connections.received() - before)), "{}", connections.received() - before);
    let before = connections.received();
    for _ in 0..600 {
        let mut whole = h2c::request("POST", "/");
        whole.headers_mut().insert("content-length", 1.into());
        let (response, mut body) = client.begin(whole, false).await.unwrap();
        body.send_data("b".into(), true).unwrap();
        h2c::read(response).await.unwrap();
    }
    assert!((1..60).contains(&(connections.received() - before)), "{}", connections.received() - before);
    let mut waiting = Vec::new();
    for _ in 0..12 {
        waiting.push(upload("/hang").await);
    }
    assert!(connections.in_flight() >= 12);
    drop(waiting);
    h2c::read(upload("/").await).await.unwrap();
    until("the connections close", || connections.in_flight() == 0).await;
}

/// How an app whose HTTP/2 is only for gRPC treats another request.
#[derive(Clone, Copy, Debug)]
enum Refusal {
    Status,
    Reset,
    /// It has sent SETTINGS, and then gives the connection to its HTTP/1 server.
    Http1Response,
}

impl Refusal {
    async fn app(self) -> SocketAddr {
        listen(move |socket| async move {
            if dual::speaks_http2(&socket).await {
                self.refuse(socket).await;
            } else {
                dual::serve(socket, version_and_length).await;
            }
        })
        .await
    }

    async fn refuse(self, mut socket: TcpStream) {
        if matches!(self, Refusal::Http1Response) {
            let _ = socket.write_all(&frame(kind::SETTINGS, 0, 0, &[])).await;
            // More than the preface and its frames.
            let _ = socket.read_exact(&mut [0; 100]).await;
            let _ = socket.write_all(b"HTTP/1.1 404 Not Found\r\n\r\n").await;
            return;
        }
        let Ok(mut connection) = h2::server::handshake(socket).await else { return };
        while let Some(Ok((_, mut respond))) = connection.accept().await {
            let mut head = Response::new(());
            *head.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            match self {
                Refusal::Status => drop::<Result<h2::SendStream<Bytes>, _>>(respond.send_response(head, true)),
                _ => respond.send_reset(h2::Reason::INTERNAL_ERROR),
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn it_reaches_an_app_that_keeps_http2_for_grpc() {
    pace_clock();
    for refusal in [Refusal::Status, Refusal::Reset, Refusal::Http1Response] {
        println!("{refusal:?}");
        let proxies = Proxies::start(refusal.app().await).await;
        for entry in proxies.entries().into_iter().rev() {
            Client::Http2.expect_all(entry, 3, LARGE, &format!("HTTP/1.1 {LARGE}")).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_that_the_app_itself_refuses_is_not_repeated() {
    pace_clock();
    for refuses_all in [false, true] {
        let posts = Counter::default();
        let seen = posts.clone();
        let app = dual::app(move |call| {
            let mut reply = Reply::ok(format!("{:?}", call.version));
            if (call.method == "POST").then(|| seen.enter()).is_some() || refuses_all {
                *reply.head.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            }
            std::future::ready(reply)
        });
        let proxies = Proxies::start(app.await).await;
        let response = Client::Http2.post(proxies.sidecar.address, LARGE).await.unwrap();
        assert_eq!((response, posts.received()), ((415, format!("{:?}", Version::HTTP_2)), 1));
    }
}

/// An app that accepts `connections_max` connections, each after `pause`. It reads no body, and responds to each request
/// with the number of its connection.
async fn app_that_accepts_slowly(pause: Duration, connections_max: usize) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let places = Arc::new(Semaphore::new(connections_max));
        for number in 0..u32::MAX {
            let place = places.clone().acquire_owned().await.unwrap();
            let (socket, _) = listener.accept().await.unwrap();
            sleep(pause).await;
            tokio::spawn(async move {
                let _place = place;
                let Ok(mut connection) = h2::server::handshake(socket).await else { return };
                let mut open = Vec::new();
                while let Some(Ok((request, mut respond))) = connection.accept().await {
                    let head = Response::builder().header("connection-number", number).body(()).unwrap();
                    open.push((request, respond.send_response(head, false) as Result<h2::SendStream<Bytes>, _>));
                }
            });
        }
    });
    address
}

/// Begins `count` gRPC uploads at once. Returns the number of connections on which they reach the app.
async fn connections_of_uploads(app: SocketAddr, count: usize) -> usize {
    let proxies = Proxies::with(app, |config| config.app_protocol = AppProtocol::H2c).await;
    let client = h2c::Client::open(proxies.sidecar.address).await.unwrap();
    let upload = async || {
        let mut request = h2c::request("POST", "/");
        request.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
        let (response, body) = client.begin(request, false).await.unwrap();
        (response.await.unwrap(), body)
    };
    let uploads = timeout(TIMEOUT, join_all((0..count).map(|_| upload()))).await.expect("all reach the app");
    let numbers: HashSet<_> = uploads.iter().map(|(response, _)| &response.headers()["connection-number"]).collect();
    numbers.len()
}

/// On one connection, an upload that waits for a worker would stop the upload that has the worker.
#[tokio::test(start_paused = true)]
async fn uploads_stay_apart_however_long_they_queue_for_a_busy_apps_connections() {
    pace_clock();
    let app = app_that_accepts_slowly(Duration::from_millis(100), 1000).await;
    assert_eq!(connections_of_uploads(app, 20).await, 20);
}

#[tokio::test(start_paused = true)]
async fn uploads_share_connections_if_the_app_accepts_no_more() {
    pace_clock();
    for connections_max in [1, 3] {
        let app = app_that_accepts_slowly(Duration::ZERO, connections_max).await;
        assert_eq!(connections_of_uploads(app, 20).await, connections_max);
    }
}
