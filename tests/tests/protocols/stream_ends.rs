//! A gRPC, gRPC-Web or Connect stream that loses its app ends with a status on which clients reconnect.

use crate::setup::{Setup, WAYS, Way};
use crate::support::Proxies;
use bytes::Bytes;
use http::Version;
use hyper::body::Incoming;
use rustix::process::Signal;
use std::time::Duration;
use tests::support::local::instance::kill;
use tests::support::streamapp::MESSAGE;
use tests::support::wire::channel::{self, Channel, WEB};
use tests::support::*;

const GRPC: &str = "application/grpc";
const GRPC_WEB: &str = "application/grpc-web+proto";
const CONNECT: &str = "application/connect+proto";

const CALLS: [(Version, &str); 5] = [
    (Version::HTTP_2, GRPC),
    (Version::HTTP_2, GRPC_WEB),
    (Version::HTTP_2, CONNECT),
    (Version::HTTP_11, GRPC_WEB),
    (Version::HTTP_11, CONNECT),
];

/// Opens a stream, and reads its first data.
async fn open(channel: &Channel, path: &str, media_type: &str) -> Incoming {
    // This leaves a pooled connection.
    let first = channel.post("/digest", "text/plain", || channel::full(MESSAGE)).await.unwrap();
    channel::rest(first.into_body()).await.unwrap();
    let mut body = channel.post(path, media_type, || channel::full(MESSAGE)).await.unwrap().into_body();
    channel::next_data(&mut body).await.unwrap();
    body
}

/// The reason code of a stream that ends with UNAVAILABLE and no further message.
async fn unavailable_because(body: Incoming, media_type: &str) -> String {
    let (data, trailers) = channel::rest(body).await.expect(media_type);
    if media_type == GRPC {
        assert_eq!((&data[..], &trailers["grpc-status"]), (&b""[..], &14.into()));
        return trailers["x-zeroscale-reason"].to_str().unwrap().to_owned();
    }
    let (prefix, status) = data.split_at(5);
    assert_eq!(prefix[1..], (status.len() as u32).to_be_bytes());
    if media_type == CONNECT {
        let status: serde_json::Value = serde_json::from_slice(status).unwrap();
        assert_eq!((prefix[0], &status["error"]["code"]), (2, &"unavailable".into()));
        return status["metadata"]["x-zeroscale-reason"][0].as_str().unwrap().to_owned();
    }
    let status = str::from_utf8(status).unwrap();
    assert!(prefix[0] == 0x80 && status.starts_with("grpc-status: 14\r\n"), "{status}");
    status.lines().find_map(|line| line.strip_prefix("x-zeroscale-reason: ")).unwrap().to_owned()
}

#[tokio::test]
async fn a_stream_ends_with_unavailable_when_its_app_or_its_sidecar_dies() {
    for (way, victim) in WAYS.map(|way| (way, 0)).into_iter().chain([(Way::Pair, 1)]) {
        let setup = Setup::start(way, "auto").await;
        let mut streams = Vec::new();
        for (version, media_type) in CALLS {
            streams.push((open(&Channel::new(setup.address, version), "/quiet", media_type).await, media_type));
        }
        let http2 = Channel::new(setup.address, Version::HTTP_2);
        let plain = open(&http2, "/quiet", "text/event-stream").await;
        let within_message = open(&http2, "/half", CONNECT).await;
        kill(setup.pids[victim], Signal::KILL).unwrap();
        for (body, media_type) in streams {
            assert_eq!(unavailable_because(body, media_type).await, "stream_interrupted", "{way:?}");
        }
        for body in [plain, within_message] {
            let error = channel::rest(body).await.expect_err("a response that was cut does not look complete");
            assert!(error.is::<hyper::Error>(), "{way:?}: {error}");
        }
    }
}

#[tokio::test]
async fn an_activators_drain_ends_its_endless_streams_and_lets_the_response_to_a_plain_post_finish() {
    for way in [Way::Pair, Way::Ingress] {
        let setup = Setup::start(way, "auto").await;
        let mut streams = Vec::new();
        for (version, media_type) in CALLS {
            streams.push((open(&Channel::new(setup.address, version), "/quiet", media_type).await, media_type));
        }
        let answer = open(&Channel::new(setup.address, Version::HTTP_11), "/quiet", "text/event-stream").await;
        let mut event_streams = Vec::new();
        // `TE` makes the proxy rewrite the hop-by-hop headers.
        for more in ["", "te: trailers\r\n"] {
            let head = format!("GET /quiet HTTP/1.1\r\nhost: {WEB}\r\ncontent-type: text/event-stream\r\n{more}\r\n");
            let mut stream = send(setup.address, &head).await;
            assert!(read_head(&mut stream).await.starts_with("HTTP/1.1 200"));
            event_streams.push(stream);
        }
        kill(*setup.pids.last().unwrap(), Signal::TERM).unwrap();
        for (body, media_type) in streams {
            assert_eq!(unavailable_because(body, media_type).await, "draining", "{way:?}");
        }
        for mut stream in event_streams {
            assert!(read_until(&mut stream, "\r\n0\r\n\r\n").await.ends_with("\r\n0\r\n\r\n"), "{way:?}");
        }
        setup.ask_app("/release").await;
        assert_eq!(channel::rest(answer).await.unwrap().0, MESSAGE, "{way:?}");
    }
}

#[tokio::test]
async fn a_quiet_stream_ends_with_unavailable_at_the_idle_timeout() {
    let (app, _process) = streamapp::spawn();
    let proxies = Proxies::with(app, |config| config.timeouts.idle = Some(Duration::from_secs(3))).await;
    let calls = proxies.entries().into_iter().flat_map(|entry| {
        CALLS.map(|(version, media_type)| async move {
            let body = open(&Channel::new(entry, version), "/quiet", media_type).await;
            assert_eq!(unavailable_because(body, media_type).await, "idle_timeout");
        })
    });
    futures::future::join_all(calls).await;
}

#[tokio::test]
async fn the_apps_own_reset_of_a_stream_reaches_the_client() {
    let app = listen(|socket| async move {
        let Ok(mut connection) = h2::server::handshake(socket).await else { return };
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            tokio::spawn(async move {
                let head = http::Response::builder().header("content-type", GRPC).body(()).unwrap();
                let mut stream: h2::SendStream<Bytes> = respond.send_response(head, false).unwrap();
                request.into_body().data().await;
                stream.send_reset(h2::Reason::ENHANCE_YOUR_CALM);
            });
        }
    });
    let proxies = Proxies::start(app.await).await;
    for entry in proxies.entries() {
        let mut head = wire::h2c::request("POST", "/");
        head.headers_mut().insert("content-type", GRPC.parse().unwrap());
        let (response, mut request) = wire::h2c::Client::open(entry).await.unwrap().begin(head, false).await.unwrap();
        let mut body = response.await.unwrap().into_body();
        request.send_data(MESSAGE.into(), false).unwrap();
        assert_eq!(body.data().await.unwrap().unwrap_err().reason(), Some(h2::Reason::ENHANCE_YOUR_CALM));
    }
}
