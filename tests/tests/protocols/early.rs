//! Responses that end before their requests do.

use crate::setup::{Setup, Way};
use crate::support::payload;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::BodyExt;
use http_proxy::client::AppProtocol;
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::wire::channel::WEB;
use tests::support::wire::{dual, h1, h2c};
use tests::support::*;
use tokio::sync::mpsc;
use tokio::time::{advance, timeout};

const FRAMINGS: [Framing; 4] = [Framing::Length, Framing::Chunked, Framing::Http2Length, Framing::Http2];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Framing {
    Length,
    Chunked,
    Http2Length,
    Http2,
}

/// Responds to `POST /STATUS` at once, and then reads the body. For `?drop`, it does not.
struct EarlyApp {
    address: SocketAddr,
    /// `None` for a body that was cut.
    bodies: mpsc::UnboundedReceiver<Option<Vec<u8>>>,
}

impl EarlyApp {
    async fn start() -> EarlyApp {
        let (store, bodies) = mpsc::unbounded_channel();
        let service = service_fn(move |request: Request<Incoming>| {
            let (store, status) = (store.clone(), request.uri().path()[1..].parse().unwrap_or(200_u16));
            if request.method() == "POST" && request.uri().query().is_none() {
                tokio::spawn(async move { store.send(read(request.into_body()).await) });
            }
            std::future::ready(
                Response::builder().status(status).body(if status == 204 { "" } else { "early" }.to_owned()),
            )
        });
        let address = listen(move |socket| {
            let service = service.clone();
            async move {
                let _ = if dual::speaks_http2(&socket).await {
                    http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(socket), service).await
                } else {
                    http1::Builder::new().serve_connection(TokioIo::new(socket), service).await
                };
            }
        });
        EarlyApp { address: address.await, bodies }
    }

    async fn next_body(&mut self) -> Option<Vec<u8>> {
        timeout(TIMEOUT, self.bodies.recv()).await.expect("the request ends at the app").unwrap()
    }
}

/// After its response, hyper shows the end of a body with a length only by `is_end_stream`.
async fn read(mut body: Incoming) -> Option<Vec<u8>> {
    let mut all = Vec::new();
    while !body.is_end_stream()
        && let Some(frame) = body.frame().await
    {
        all.extend(frame.ok()?.into_data().unwrap_or_default());
    }
    Some(all)
}

/// A request that has its whole response, and has sent half of its body.
struct HalfSent {
    status: u16,
    client: Sender,
    rest: Vec<u8>,
}

enum Sender {
    Http1(h1::Conn),
    Http2(h2::SendStream<Bytes>),
}

impl HalfSent {
    async fn new(to: SocketAddr, framing: Framing, path: &str, length: usize) -> HalfSent {
        let mut first = payload(length);
        let rest = first.split_off(length / 2);
        if matches!(framing, Framing::Http2 | Framing::Http2Length) {
            let mut head = Request::post(format!("http://{WEB}{path}")).body(()).unwrap();
            if framing == Framing::Http2Length {
                head.headers_mut().insert("content-length", length.into());
            }
            let (response, mut stream) = h2c::Client::open(to).await.unwrap().begin(head, false).await.unwrap();
            stream.send_data(first.into(), false).unwrap();
            return HalfSent { status: h2c::read(response).await.unwrap().status, client: Sender::Http2(stream), rest };
        }
        let (framing, end) = match framing {
            Framing::Chunked => (format!("transfer-encoding: chunked\r\n\r\n{length:x}\r\n"), "\r\n0\r\n\r\n"),
            _ => (format!("content-length: {length}\r\n\r\n"), ""),
        };
        let mut client = h1::Conn::open(to).await.unwrap();
        client
            .send(&[format!("POST {path} HTTP/1.1\r\nhost: {WEB}\r\n{framing}").into(), first].concat())
            .await
            .unwrap();
        let response = client.response().await.unwrap();
        assert!(response.whole);
        HalfSent { status: response.status, client: Sender::Http1(client), rest: [rest, end.into()].concat() }
    }

    /// Sends the rest. The proxy need not take it.
    async fn finish(&mut self) {
        match &mut self.client {
            Sender::Http1(client) => drop(client.send(&self.rest).await),
            Sender::Http2(stream) => drop(stream.send_data(self.rest.clone().into(), true)),
        }
    }
}

#[tokio::test]
async fn after_a_2xx_the_app_gets_the_whole_body_and_after_any_other_status_no_part_looks_whole() {
    let mut app = EarlyApp::start().await;
    for way in [Way::Sidecar, Way::Pair, Way::Ingress] {
        for protocol in ["auto", "http1", "h2c"] {
            let setup = Setup::in_front_of(app.address, way, protocol).await;
            for framing in FRAMINGS {
                for status in [200, 202, 204, 307, 413, 500] {
                    for length in [1000, 30_000, 600_000] {
                        let case = format!("{way:?}, {protocol}, {framing:?}, {status}, {length} bytes");
                        println!("{case}");
                        let mut upload = HalfSent::new(setup.address, framing, &format!("/{status}"), length).await;
                        assert_eq!(upload.status, status, "{case}");
                        upload.finish().await;
                        // A client that has sent all may leave.
                        let _kept = (matches!(upload.client, Sender::Http2(_)) && status < 300).then_some(upload);
                        let body = app.next_body().await;
                        assert!(body.map_or(status >= 300, |body| body == payload(length)), "{case}");
                    }
                }
            }
        }
    }
}

#[tokio::test]
async fn an_http1_connection_serves_its_next_request_after_the_rest_of_the_body() {
    let mut app = EarlyApp::start().await;
    let setup = Setup::in_front_of(app.address, Way::Pair, "http1").await;
    for framing in [Framing::Length, Framing::Chunked] {
        let mut upload = HalfSent::new(setup.address, framing, "/202", 600_000).await;
        upload.rest.extend(format!("GET /201 HTTP/1.1\r\nhost: {WEB}\r\n\r\n").bytes());
        upload.finish().await;
        let Sender::Http1(mut client) = upload.client else { unreachable!() };
        assert_eq!(client.response().await.unwrap().status, 201);
        assert!(app.next_body().await.is_some_and(|body| body == payload(600_000)));
    }
}

#[tokio::test(start_paused = true)]
async fn the_slot_is_held_until_the_body_ends_either_side_leaves_or_no_data_comes_for_30_s() {
    let app = EarlyApp::start().await;
    for protocol in [AppProtocol::Http1, AppProtocol::H2c] {
        for framing in [Framing::Length, Framing::Http2] {
            for end in ["body", "client", "app", "pause"] {
                let pacing = pace_clock();
                let sidecar = TestSidecar::with(app.address, 1, |config| config.app_protocol = protocol).await;
                let path = if end == "app" { "/202?drop" } else { "/202" };
                let mut upload = Some(HalfSent::new(sidecar.address, framing, path, 200_000).await);
                let mut next = h1::Conn::over(send(sidecar.address, GET).await);
                let case = format!("{protocol:?}, {framing:?}, {end}");
                if end != "app" {
                    assert!(timeout(Duration::from_millis(100), next.head()).await.is_err(), "{case}");
                }
                pacing.abort();
                match end {
                    "body" => upload.as_mut().unwrap().finish().await,
                    "client" => upload = None,
                    "pause" => advance(Duration::from_secs(30)).await,
                    _ => {}
                }
                let pacing = pace_clock();
                let head = timeout(Duration::from_secs(20), next.head()).await.expect(&case);
                assert_eq!(head.unwrap().status(), Some(200), "{case}");
                pacing.abort();
                drop(upload);
            }
        }
    }
}
