//! Faulty responses, which the proxies mend or refuse, and never ask for again.

use crate::setup::{Setup, Way};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use tests::support::wire::channel::WEB;
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::io::AsyncWriteExt;

const WAYS: [Way; 3] = [Way::Sidecar, Way::Pair, Way::Ingress];

/// An app that sends `response` to each request for `/bad`, and then closes or resets. It counts those requests.
async fn app(response: &'static str, resets: bool) -> (SocketAddr, Arc<AtomicUsize>) {
    let seen = Arc::new(AtomicUsize::new(0));
    let counter = seen.clone();
    let address = listen(move |mut stream| {
        let counter = counter.clone();
        async move {
            while !read_head(&mut stream).await.contains(" /bad ") {
                if stream.write_all(OK).await.is_err() {
                    return;
                }
            }
            counter.fetch_add(1, SeqCst);
            stream.write_all(response.as_bytes()).await.unwrap();
            if resets {
                stream.set_zero_linger().unwrap();
            }
        }
    });
    (address.await, seen)
}

async fn status(to: SocketAddr, method: &str, path: &str, headers: &str) -> u16 {
    h1::fetch(to, format!("{method} {path} HTTP/1.1\r\nhost: {WEB}\r\n{headers}\r\n").as_bytes()).await.unwrap().status
}

#[tokio::test]
async fn a_switch_to_a_protocol_that_the_client_has_not_offered_becomes_502() {
    let (app, _) = app("HTTP/1.1 101 Switching\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n", false).await;
    for way in WAYS {
        let setup = Setup::in_front_of(app, way, "http1").await;
        let offer = |protocols| format!("connection: upgrade\r\nupgrade: {protocols}\r\n");
        for (headers, expected) in [(String::new(), 502), (offer("other"), 502), (offer("other, WebSocket"), 101)] {
            assert_eq!(status(setup.address, "GET", "/bad", &headers).await, expected, "{way:?}: {headers}");
        }
        let request = http::Request::get(format!("http://{WEB}/bad")).body(()).unwrap();
        let (response, _) = h2c::Client::open(setup.address).await.unwrap().begin(request, true).await.unwrap();
        assert_eq!(h2c::read(response).await.unwrap().status, 502, "{way:?}");
    }
}

#[tokio::test]
async fn a_request_whose_response_has_begun_is_not_retried() {
    for way in WAYS {
        for (begun, resets) in [("H", true), ("HTTP/1.1 200 OK\r\nContent-", true), ("HTTP/1.1 200 OK\r\n", false)] {
            let (app, seen) = app(begun, resets).await;
            let setup = Setup::in_front_of(app, way, "http1").await;
            // Only a request on a connection that was kept may be retried.
            assert_eq!(status(setup.address, "GET", "/", "").await, 200);
            assert_eq!(status(setup.address, "DELETE", "/bad", "").await, 502);
            assert_eq!(seen.load(SeqCst), 1, "{way:?}: {begun:?}");
        }
    }
}

#[tokio::test]
async fn framing_that_clients_accept_is_mended() {
    for response in [
        "HTTP/1.1 200 OK\r\ncontent-length: 4, 4\r\n\r\nbody",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\nbo\n2\r\ndy\n0\n\n",
    ] {
        let (app, _) = app(response, false).await;
        for way in WAYS {
            let setup = Setup::in_front_of(app, way, "http1").await;
            let request = format!("GET /bad HTTP/1.1\r\nhost: {WEB}\r\n\r\n");
            let mended = h1::fetch(setup.address, request.as_bytes()).await.unwrap();
            assert_eq!((mended.status, &mended.body[..], mended.whole), (200, &b"body"[..], true), "{way:?}");
        }
    }
}
