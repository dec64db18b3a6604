//! The choice of HTTP version towards the app.

use crate::support::{Client, Peer, Proxies, payload};
use http_proxy::client::AppProtocol;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::wire::frames::{frame, kind};
use tests::support::wire::h2c;
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

const CLIENTS: [Client; 3] = [Client::Http1, Client::UpgradeH2c, Client::Http2];
/// Longer than the protocol probe waits.
const SLOW_START: Duration = Duration::from_millis(1300);

/// What an app speaks, and how it treats the other version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Upstream {
    Both,
    Http1,
    Http1WithoutStatusLine,
    Http1Silent,
    Http2,
}

async fn has_preface(socket: &TcpStream) -> bool {
    let mut start = [0; 3];
    socket.peek(&mut start).await.is_ok() && start == *b"PRI"
}

impl Upstream {
    /// Responds with `body`, from `delay` after its first connection.
    async fn start(self, delay: Duration, body: fn(&Call) -> String) -> SocketAddr {
        let started = Arc::new(OnceCell::new());
        listen(move |mut socket| {
            let started = started.clone();
            async move {
                let http2 = has_preface(&socket).await;
                started.get_or_init(|| tokio::time::sleep(delay)).await;
                let _ = match (self, http2) {
                    (Upstream::Http1, true) => socket.write(b"HTTP/1.1 400 Bad Request\r\n\r\n").await,
                    (Upstream::Http1WithoutStatusLine, true) => socket.write(b"<!DOCTYPE HTML>").await,
                    (Upstream::Http1Silent, true) => socket.read_to_end(&mut Vec::new()).await,
                    (Upstream::Http2, false) => socket.write(&frame(kind::SETTINGS, 0, 0, &[])).await,
                    _ => return dual::serve(socket, move |call| async move { Reply::ok(body(&call)) }).await,
                };
            }
        })
        .await
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_requests_of_every_client_reach_every_app() {
    use Upstream::*;
    pace_clock();
    for app in [Both, Http1, Http1WithoutStatusLine, Http1Silent, Http2] {
        for (entry, concurrent) in [(0, 1), (1, 3), (2, 3)] {
            let mut cases = JoinSet::new();
            for client in CLIENTS {
                for length in [0, 3, 400_000] {
                    for delay in [Duration::ZERO, SLOW_START] {
                        cases.spawn(async move {
                            let check =
                                |call: &Call| format!("{} {}", call.body.len(), call.body == payload(call.body.len()));
                            let proxies = Proxies::start(app.start(delay, check).await).await;
                            client
                                .expect_all(proxies.entries()[entry], concurrent, length, &format!("{length} true"))
                                .await;
                        });
                    }
                }
            }
            println!("{app:?}, {concurrent} at once");
            cases.join_all().await;
        }
    }
}

#[tokio::test]
async fn the_setting_overrides_the_version_of_the_client() {
    let app = Upstream::Both.start(Duration::ZERO, |call| format!("{:?}", call.version)).await;
    for (setting, version) in [("http1", "HTTP/1.1"), ("h2c", "HTTP/2.0")] {
        let proxies = Proxies::with(app, |config| config.app_protocol = setting.parse().unwrap()).await;
        for client in CLIENTS {
            client.expect_all(proxies.activator.address, 2, 3, version).await;
        }
    }
}

#[tokio::test]
async fn a_wrong_setting_fails_instead_of_waiting() {
    for (app, setting) in [(Upstream::Http1, AppProtocol::H2c), (Upstream::Http2, AppProtocol::Http1)] {
        let app = app.start(Duration::ZERO, |_| String::new()).await;
        let proxies = Proxies::with(app, |config| config.app_protocol = setting).await;
        assert_eq!(Client::Http1.post(proxies.activator.address, 3).await.unwrap().0, 502);
    }
}

#[tokio::test(start_paused = true)]
async fn a_post_dropped_by_an_app_that_speaks_both_is_not_repeated() {
    static POSTS: AtomicUsize = AtomicUsize::new(0);
    pace_clock();
    let app = listen(|mut socket| async move {
        if has_preface(&socket).await {
            dual::serve(socket, |_| async { Reply::ok("repeated") }).await;
        } else if read_head(&mut socket).await.starts_with("POST") {
            POSTS.fetch_add(1, Ordering::SeqCst);
        } else {
            let _ = socket.write_all(OK).await;
        }
    });
    let proxies = Proxies::start(app.await).await;
    assert_eq!(Client::Http1.post(proxies.sidecar.address, 3).await.unwrap().0, 502);
    assert_eq!(POSTS.load(Ordering::SeqCst), 1);
}

#[tokio::test(start_paused = true)]
async fn an_http2_app_whose_first_settings_were_lost_is_recognised() {
    static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
    pace_clock();
    let app = listen(|mut socket| async move {
        match CONNECTIONS.fetch_add(1, Ordering::SeqCst) {
            0 => drop(socket.read(&mut [0; 4096]).await),
            // The sidecar's probe, which sends nothing and waits for the app to speak.
            1 => drop(socket.write(&frame(kind::SETTINGS, 0, 0, &[])).await),
            _ if has_preface(&socket).await => dual::serve(socket, |_| async { Reply::ok("ok") }).await,
            _ => {}
        }
    });
    Client::Http1.expect_all(Proxies::start(app.await).await.sidecar.address, 1, 3, "ok").await;
    assert_eq!(CONNECTIONS.load(Ordering::SeqCst), 3, "the request, the probe, and the request in HTTP/2");
}

#[tokio::test(start_paused = true)]
async fn an_app_that_is_replaced_may_change_its_version() {
    static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
    pace_clock();
    let app = listen(|mut socket| async move {
        if CONNECTIONS.fetch_add(1, Ordering::SeqCst) == 0 {
            read_head(&mut socket).await;
            return socket.write_all(b"HTTP/1.0 200 OK\r\n\r\nok").await.unwrap();
        }
        let mut peer = Peer::server(socket, &[]).await;
        while let Some(end) = peer.next_end().await {
            peer.respond(end.stream).await;
        }
    });
    let proxies = Proxies::start(app.await).await;
    for length in [0, 0, 3] {
        Client::Http1.expect_all(proxies.sidecar.address, 1, length, "ok").await;
    }
}

#[tokio::test]
async fn an_app_that_speaks_both_gets_only_streams_and_bodies_in_http2() {
    let app = Upstream::Both.start(Duration::ZERO, |call| format!("{:?}", call.version)).await;
    let proxies = Proxies::start(app).await;
    for entry in proxies.entries() {
        let client = h2c::Client::open(entry).await.unwrap();
        for (media_type, has_length, version) in [
            ("application/grpc", true, "HTTP/2.0"),
            ("application/connect+proto", true, "HTTP/2.0"),
            ("text/plain", false, "HTTP/2.0"),
            ("text/plain", true, "HTTP/2.0"),
        ] {
            let mut request = h2c::request("POST", "/");
            request.headers_mut().insert("content-type", media_type.parse().unwrap());
            if has_length {
                request.headers_mut().insert("content-length", 1.into());
            }
            let (response, mut body) = client.begin(request, false).await.unwrap();
            body.send_data("x".into(), true).unwrap();
            assert_eq!(h2c::read(response).await.unwrap().body, version.as_bytes(), "{media_type}");
        }
        assert_eq!(client.fetch(h2c::request("GET", "/")).await.unwrap().body, b"HTTP/1.1");
    }
}

#[tokio::test]
async fn an_http2_app_that_refuses_http1_in_its_own_way_serves_clients_of_both_versions() {
    for status in [Some(400), Some(426), Some(505), None] {
        let app = listen(move |mut socket| async move {
            if has_preface(&socket).await {
                return dual::serve(socket, |call| async move { Reply::ok(call.body.len().to_string()) }).await;
            }
            if let Some(status) = status {
                let refusal = format!("HTTP/1.1 {status} No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
                let _ = socket.write_all(refusal.as_bytes()).await;
                let _ = socket.read_to_end(&mut Vec::new()).await;
            }
        });
        let app = app.await;
        for length in [0, 3, 400_000] {
            for client in [Client::Http1, Client::Http2] {
                let proxies = Proxies::start(app).await;
                client.expect_all(proxies.activator.address, 3, length, &length.to_string()).await;
            }
        }
    }
}

#[tokio::test]
async fn a_post_that_an_app_with_both_versions_refuses_is_not_repeated() {
    for refuses_all in [false, true] {
        let posts = Arc::new(Counter::default());
        let seen = posts.clone();
        let app = dual::app(move |call| {
            let mut reply = Reply::ok("");
            if (call.method == "POST").then(|| seen.enter()).is_some() || refuses_all {
                *reply.head.status_mut() = http::StatusCode::BAD_REQUEST;
            }
            std::future::ready(reply)
        });
        let proxies = Proxies::start(app.await).await;
        assert_eq!(Client::Http2.post(proxies.sidecar.address, 3).await.unwrap().0, 400);
        assert_eq!(posts.received(), 1);
    }
}
