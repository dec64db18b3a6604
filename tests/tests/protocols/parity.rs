//! HTTP/2 carries what HTTP/1 carries.

use crate::support::{Peer, Proxies};
use tests::support::wire::dual::{self, Reply};
use tests::support::wire::frames::{END_HEADERS, END_STREAM, GET, fields, frame, kind};
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

const POST: &[(&str, &str)] = &[(":method", "POST"), (":scheme", "http"), (":authority", "a"), (":path", "/")];

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[tokio::test]
async fn large_response_heads_pass_and_an_oversized_one_fails_alone() {
    static PARKED: tokio::sync::Notify = tokio::sync::Notify::const_new();
    let app = listen(|socket| async move {
        let mut peer = Peer::server(socket, &[]).await;
        while let Some(bystander) = peer.next_end().await {
            PARKED.notify_one();
            let oversized = peer.next_end().await.unwrap();
            for (stream, bytes) in [(oversized.stream, 3 << 20), (bystander.stream, 200_000)] {
                peer.head(stream, END_STREAM, &[(":status", "200"), ("x-large", &"x".repeat(bytes))]).await;
            }
        }
    });
    let proxies = Proxies::start(app.await).await;
    for entry in proxies.entries() {
        let client = h2c::Client::open(entry).await.unwrap();
        let (bystander, _stream) = client.begin(h2c::request("GET", "/"), true).await.unwrap();
        tokio::time::timeout(TIMEOUT, PARKED.notified()).await.unwrap();
        let failed = client.fetch(h2c::request("GET", "/")).await.unwrap();
        assert_eq!((failed.status, failed.field("x-zeroscale-reason")), (502, "bad_answer"));
        assert!(contains(&failed.body, b"limit of 1 MiB"));
        assert_eq!(h2c::read(bystander).await.unwrap().field("x-large").len(), 200_000);
    }
}

#[tokio::test]
async fn a_request_head_beyond_our_limit_or_the_apps_fails_alone() {
    let app = listen(|socket| async move {
        let mut peer = Peer::server(socket, &[0, 6, 0, 0, 16, 0]).await;
        while let Some(end) = peer.next_end().await {
            peer.respond(end.stream).await;
        }
    });
    let proxies = Proxies::start(app.await).await;
    for entry in proxies.entries() {
        let mut client = Peer::client(entry).await;
        for (stream, bytes, expected) in [(1, 3 << 20, "431"), (3, 5000, "limit of 4096 bytes"), (5, 1, "ok")] {
            client.head(stream, END_STREAM, &[GET, &[("x-large", &"x".repeat(bytes))]].concat()).await;
            let mut response = Vec::new();
            while !contains(&response, expected.as_bytes()) {
                response.extend(client.next().await.expect(expected).payload);
            }
        }
    }
}

#[tokio::test]
async fn early_hints_reach_clients_of_both_versions() {
    let app = listen(|socket| async move {
        let mut peer = Peer::server(socket, &[]).await;
        while let Some(end) = peer.next_end().await {
            peer.head(end.stream, 0, &[(":status", "103"), ("link", "</a>")]).await;
            peer.respond(end.stream).await;
        }
    });
    let proxies = Proxies::start(app.await).await;
    for entry in proxies.entries() {
        let mut client = Peer::client(entry).await;
        client.head(1, END_STREAM, GET).await;
        let hints = client.next().await.unwrap().payload;
        assert!(contains(&hints, b"103") && contains(&hints, b"</a>"), "{hints:?}");
        let response = read_until(&mut send(entry, tests::support::GET).await, "200 OK").await;
        assert!(response.starts_with("HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n"), "{response}");
    }
}

#[tokio::test]
async fn an_http2_client_gets_one_continue() {
    let app = dual::app(|call| async { Reply::ok(call.body) }).await;
    for protocol in ["http1", "h2c"] {
        let proxies = Proxies::with(app, |config| config.app_protocol = protocol.parse().unwrap()).await;
        for entry in proxies.entries() {
            let mut client = Peer::client(entry).await;
            client.head(1, 0, &[POST, &[("expect", "100-continue"), ("content-length", "2")]].concat()).await;
            assert!(client.next().await.unwrap().payload.ends_with(b"100"));
            client.write(&frame(kind::DATA, END_STREAM, 1, b"hi")).await;
            assert_eq!(client.next().await.unwrap().payload[0], 0x88, "status 200");
            assert_eq!(client.next().await.unwrap().payload, b"hi");
        }
    }
}

#[tokio::test]
async fn targets_reach_the_app_byte_for_byte() {
    let app = listen(|socket| async move {
        let (mut socket, mut line) = (BufReader::new(socket), Vec::new());
        socket.read_until(b'\n', &mut line).await.unwrap();
        let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", line.len());
        let _ = socket.write_all(&[head.into_bytes(), line].concat()).await;
    });
    let proxies = Proxies::start(app.await).await;
    for entry in proxies.entries() {
        for target in [&b"/?q={\"a\":1}"[..], b"/<a>`^|\\", b"/\xe9?q=\xff", b"/\xc3\xa9"] {
            let line = [b"GET ", target, b" HTTP/1.1\r\n"].concat();
            assert_eq!(h1::fetch(entry, &[&line[..], b"host: a\r\n\r\n"].concat()).await.unwrap().body, line);
            let mut client = Peer::client(entry).await;
            let block = [&fields(&GET[..3])[..], &[4, target.len() as u8], target].concat();
            client.write(&frame(kind::HEADERS, END_HEADERS | END_STREAM, 1, &block)).await;
            assert_eq!(client.next().await.unwrap().kind, kind::HEADERS);
            assert_eq!(client.next().await.unwrap().payload, line);
        }
    }
}

#[tokio::test]
async fn an_empty_grpc_stream_ends_with_a_data_frame() {
    let app = listen(|socket| async move {
        let mut peer = Peer::server(socket, &[]).await;
        while let Some(end) = peer.next_end().await.filter(|end| end.kind == kind::DATA) {
            peer.respond(end.stream).await;
        }
    });
    let proxies = Proxies::start(app.await).await;
    for entry in proxies.entries() {
        let mut client = Peer::client(entry).await;
        let head = fields(&[POST, &[("content-type", "application/grpc")]].concat());
        client
            .write(&[frame(kind::HEADERS, END_HEADERS, 1, &head), frame(kind::DATA, END_STREAM, 1, &[])].concat())
            .await;
        assert_eq!(client.next().await.unwrap().flags & END_STREAM, 0);
        assert_eq!(client.next().await.unwrap().payload, b"ok");
    }
}

#[tokio::test]
async fn an_empty_upload_gets_its_continue_and_a_204_loses_its_length() {
    let app = listen(|socket| async move {
        let mut connection = h1::Conn::over(socket);
        while connection.request().await.is_some() {
            connection.send(b"HTTP/1.1 204 No Content\r\ncontent-length: 5\r\n\r\n").await.unwrap();
        }
    });
    let proxies = Proxies::start(app.await).await;
    for entry in proxies.entries() {
        let mut client = h1::Conn::open(entry).await.unwrap();
        client.send(b"PUT / HTTP/1.1\r\nhost: a\r\nexpect: 100-continue\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        for start in ["HTTP/1.1 100 Continue", "HTTP/1.1 204 No Content"] {
            assert_eq!(client.head().await.unwrap().start, start);
        }
        let response = h2c::Client::open(entry).await.unwrap().fetch(h2c::request("GET", "/")).await.unwrap();
        assert_eq!((response.status, response.field("content-length")), (204, ""));
    }
}

#[tokio::test]
async fn trailers_stay_announced_and_lose_the_fields_of_one_connection() {
    let app = dual::app(|call| async move {
        let announced = call.fields.get("trailer").map(|names| names.as_bytes().to_vec());
        let reply = Reply::ok(announced.unwrap_or_default()).trailing("x-sum", "1");
        if call.version == http::Version::HTTP_11 { reply.trailing("keep-alive", "timeout=5") } else { reply }
    });
    let app = app.await;
    for protocol in ["http1", "h2c"] {
        let proxies = Proxies::with(app, |config| config.app_protocol = protocol.parse().unwrap()).await;
        for entry in proxies.entries() {
            let mut request = h2c::request("POST", "/");
            request.headers_mut().insert("trailer", "x-sum".parse().unwrap());
            let (response, mut body) = h2c::Client::open(entry).await.unwrap().begin(request, false).await.unwrap();
            body.send_data("x".into(), false).unwrap();
            body.send_trailers(Reply::ok("").trailing("x-sum", "1").trailers).unwrap();
            let response = h2c::read(response).await.unwrap();
            assert_eq!((&response.body[..], response.trailers.len()), (&b"x-sum"[..], 1), "{protocol}");
        }
    }
}
