//! Hosts, trailers, `Connection`, `Upgrade` and HEAD get the same treatment in both versions and both proxies.

use crate::support::{Peer, Proxies, Recorder};
use http_proxy::client::AppProtocol;
use std::net::SocketAddr;
use tests::support::wire::frames::{END_STREAM, GET, frame, kind};
use tests::support::wire::{h1, h2c};
use tests::support::*;

/// Calls `check` for each proxy in front of an app of each version.
async fn each_way(check: impl AsyncFn(SocketAddr, &Recorder)) {
    for protocol in [AppProtocol::Http1, AppProtocol::H2c] {
        let app = Recorder::start(protocol).await;
        let proxies = app.proxies().await;
        for entry in proxies.entries() {
            check(entry, &app).await;
        }
    }
}

async fn status(to: SocketAddr, request: &str) -> u16 {
    h1::fetch(to, request.as_bytes()).await.unwrap().status
}

async fn is_reset(to: SocketAddr, lines: &[(&str, &str)]) -> bool {
    let mut client = Peer::client(to).await;
    client.head(1, END_STREAM, lines).await;
    client.next().await.unwrap().kind == kind::RST_STREAM
}

#[tokio::test]
async fn an_invalid_host_is_refused_wherever_it_stands() {
    each_way(async |to, app| {
        for host in ["shop.example:x@other.example", "shop.example:x", "a:1:2", "a/b", "[::1"] {
            assert_eq!(status(to, &format!("GET / HTTP/1.1\r\nhost: {host}\r\n\r\n")).await, 400, "{host}");
            assert!(is_reset(to, &[GET[0], GET[1], (":authority", host), GET[3]]).await, "{host}");
            assert!(is_reset(to, &[GET[0], GET[1], GET[3], ("host", host)]).await, "{host}");
        }
        assert_eq!(status(to, "GET http://a:x/ HTTP/1.1\r\nhost: a\r\n\r\n").await, 400);
        assert!(is_reset(to, &[GET[0], GET[1], GET[3]]).await, "no host");
        assert!(is_reset(to, &[GET[0], GET[1], GET[3], ("host", "a"), ("host", "b")]).await, "two hosts");
        assert!(app.take().is_empty());
        assert!(!is_reset(to, &[GET[0], GET[1], GET[3], ("host", "[::1]:80")]).await);
        assert_eq!(app.take().len(), 1);
    })
    .await;
}

#[tokio::test]
async fn the_app_gets_the_host_and_target_that_the_client_named() {
    each_way(async |to, app| {
        for (request, host, target) in [
            ("GET / HTTP/1.1\r\nhost: shop.example\r\nconnection: k-original-host, host", "shop.example", "/"),
            ("GET / HTTP/1.1\r\nhost: a%41", "a%41", "/"),
            ("GET http://shop.example?x=1 HTTP/1.1\r\nhost: other", "shop.example", "/?x=1"),
        ] {
            assert_eq!(status(to, &format!("{request}\r\n\r\n")).await, 200, "{request}");
            let head = app.take().remove(0).head;
            let seen = head.uri.authority().map_or_else(|| head.headers["host"].to_str().unwrap(), |it| it.as_str());
            assert_eq!((seen, head.uri.path_and_query().unwrap().as_str()), (host, target));
        }
        for target in ["/a#/../b", "/a/?b#", "/<#", "http://a/b#c"] {
            assert_eq!(status(to, &format!("GET {target} HTTP/1.1\r\nhost: a\r\n\r\n")).await, 400, "{target}");
        }
    })
    .await;
}

#[tokio::test]
async fn what_an_app_would_read_differently_is_refused_or_trimmed() {
    each_way(async |to, app| {
        assert_eq!(status(to, "POST / HTTP/1.0\r\ntransfer-encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n").await, 400);
        assert!(app.take().is_empty());
        for value in [" on", "on ", "\ton", "on\t"] {
            assert!(!is_reset(to, &[GET, &[("x-beta", value)]].concat()).await, "{value:?}");
            assert_eq!(app.take()[0].head.headers["x-beta"], "on");
        }
    })
    .await;
}

#[tokio::test]
async fn trailers_and_underscores_cannot_carry_what_a_head_may_not() {
    let names = "host content-length authorization x-forwarded-for x_forwarded_for x-forwarded-port forwarded \
                 x-real-ip k-original-host x-zeroscale-lease x-sum";
    let trailers: Vec<_> = names.split_whitespace().map(|name| (name, "7")).collect();
    each_way(async |to, app| {
        let lines: String = trailers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let head = "POST / HTTP/1.1\r\nhost: a\r\nX_Forwarded_For: 7\r\nx_app: 7\r\ntransfer-encoding: chunked";
        assert_eq!(status(to, &format!("{head}\r\n\r\n2\r\nhi\r\n0\r\n{lines}\r\n")).await, 200);
        let mut client = Peer::client(to).await;
        client
            .head(1, 0, &[&[(":method", "POST")], &GET[1..], &[("x_forwarded_for", "7"), ("x_app", "7")]].concat())
            .await;
        client.write(&frame(kind::DATA, 0, 1, b"hi")).await;
        client.head(1, END_STREAM, &trailers).await;
        client.next_end().await.unwrap();
        assert_eq!(status(to, "GET / HTTP/1.1\r\nhost: a\r\nX-Forwarded_For: 7\r\nx_app: 7\r\n\r\n").await, 200);
        let requests = app.take();
        assert_eq!(requests.len(), 3);
        for request in requests {
            assert_eq!(
                Vec::from_iter(request.head.headers.keys().filter(|name| name.as_str().contains('_'))),
                ["x_app"]
            );
            assert_eq!(Vec::from_iter(request.trailers.keys()), ["x-sum"][..request.body.len() / 2]);
        }
    })
    .await;
}

#[tokio::test]
async fn the_app_is_never_offered_http2() {
    let app = Recorder::start(AppProtocol::Http1).await;
    let proxies = app.proxies().await;
    for to in proxies.entries() {
        for (version, offer, passed) in [
            ("1.1", "h2c, x", Some("x")),
            ("1.1", "websocket,H2C", Some("websocket")),
            ("1.1", "HTTP/2.0, h2c", None),
            ("1.1", "a, b", Some("a, b")),
            ("1.0", "websocket", None),
        ] {
            let hop = "connection: upgrade, http2-settings\r\nhttp2-settings: AAMAAABk";
            let request = format!("GET / HTTP/{version}\r\nhost: a\r\n{hop}\r\nupgrade: {offer}\r\n\r\n");
            assert_eq!(status(to, &request).await, 200);
            let headers = app.take().remove(0).head.headers;
            assert_eq!(headers.get("upgrade").map(|it| it.to_str().unwrap()), passed, "{offer}");
            assert!(!headers.contains_key("http2-settings") && headers.contains_key("connection") == passed.is_some());
        }
    }
}

#[tokio::test]
async fn the_app_may_switch_only_to_a_protocol_that_it_was_offered() {
    for (chosen, expected) in [("b", 101), ("h2c", 502), ("c", 502)] {
        let app = listen(move |stream| async move {
            let mut connection = h1::Conn::over(stream);
            let response = format!("HTTP/1.1 101 x\r\nconnection: upgrade\r\nupgrade: {chosen}\r\n\r\n");
            let _ = (connection.head().await, connection.send(response.as_bytes()).await);
        });
        let proxies = Proxies::start(app.await).await;
        for to in proxies.entries() {
            let request = "GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: a, b, h2c\r\n\r\n";
            assert_eq!(status(to, request).await, expected, "{chosen}");
        }
    }
}

#[tokio::test]
async fn our_own_responses_to_head_have_no_body() {
    let sidecar = Proxies::with(closed_address(), |config| config.connect_retry = Default::default()).await;
    let activator = TestActivator::with(0, |config| config.held_per_revision_max = 0).await;
    for to in [sidecar.sidecar.address, activator.address] {
        // The `h2` client fails a response to HEAD that has data.
        let response = h2c::Client::open(to).await.unwrap().fetch(h2c::request("HEAD", "/")).await.unwrap();
        assert!(response.status >= 502 && response.body.is_empty() && response.field("content-length") != "0");
        for rest in ["host: a\r\nconnection: close", "host: a b"] {
            let request = format!("HEAD / HTTP/1.1\r\n{rest}\r\n\r\n");
            let (response, _) = read_to_end(&mut send(to, &request).await).await;
            assert!(response.contains("x-zeroscale-reason") && response.ends_with("\r\n\r\n"), "{response}");
        }
    }
}
