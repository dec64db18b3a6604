//! Ordinary HTTP/1 exchanges through the sidecar.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

#[tokio::test]
async fn requests_with_and_without_bodies_share_a_connection_each_way() {
    let connections = Arc::new(AtomicUsize::new(0));
    let counted = connections.clone();
    let app = listen(move |mut stream| {
        counted.fetch_add(1, Ordering::SeqCst);
        async move {
            loop {
                let head = read_head(&mut stream).await;
                if head.is_empty() {
                    return;
                }
                let mut body = vec![0; if head.contains("content-length: 5") { 5 } else { 0 }];
                stream.read_exact(&mut body).await.unwrap();
                let text = format!("{} {}", head.lines().next().unwrap(), String::from_utf8_lossy(&body));
                let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{text}", text.len());
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        }
    })
    .await;
    let running = TestSidecar::start(app, 1).await;
    let mut client = send(running.address, "GET /a//b?c=%20d HTTP/1.1\r\nhost: a\r\n\r\n").await;
    let response = read_until(&mut client, "d HTTP/1.1 ").await;
    assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("GET /a//b?c=%20d HTTP/1.1 "), "{response}");
    let mut client = send(running.address, GET).await;
    assert!(read_until(&mut client, "GET / HTTP/1.1 ").await.starts_with("HTTP/1.1 200"));
    client.write_all(b"POST /p HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nhello").await.unwrap();
    let response = read_until(&mut client, "hello").await;
    assert!(response.starts_with("HTTP/1.1 200") && response.contains("POST /p HTTP/1.1 hello"), "{response}");
    client.write_all(b"HEAD / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").await.unwrap();
    let (response, ended) = read_to_end(&mut client).await;
    assert!(ended && response.starts_with("HTTP/1.1 200") && response.ends_with("\r\n\r\n"), "{response}");
    assert!(connections.load(Ordering::SeqCst) <= 2, "{connections:?}");
}

#[tokio::test]
async fn chunks_and_trailers_go_both_ways() {
    let (told, mut received) = mpsc::unbounded_channel();
    let app = listen(move |mut stream| {
        let told = told.clone();
        async move {
            let head = read_head(&mut stream).await;
            let body = read_until(&mut stream, "\r\n0\r\n").await;
            told.send((head.to_lowercase(), body)).unwrap();
            let response = b"HTTP/1.1 201 Created\r\ntrailer: x-sum\r\ntransfer-encoding: chunked\r\nx-app: 1\r\nkeep-alive: 5\r\n\r\n2\r\nok\r\n0\r\nx-sum: 7\r\n\r\n";
            stream.write_all(response).await.unwrap();
        }
    })
    .await;
    let running = TestSidecar::start(app, 0).await;
    let request = "POST /a//b?x=1 HTTP/1.1\r\nhost: shop.example\r\nte: trailers\r\nconnection: x-hop\r\nx-hop: 1\r\ntransfer-encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n";
    let mut client = send(running.address, request).await;
    let response = read_until(&mut client, "x-sum: 7").await;
    let (head, body) = timeout(TIMEOUT, received.recv()).await.unwrap().unwrap();
    assert!(head.starts_with("post /a//b?x=1 http/1.1"), "{head}");
    assert!(head.contains("host: shop.example") && head.contains("x-forwarded-for: 127.0.0.1"), "{head}");
    assert!(!head.contains("x-hop") && head.contains("transfer-encoding: chunked"), "{head}");
    assert!(body.contains("hello"), "{body}");
    assert!(response.starts_with("HTTP/1.1 201") && response.contains("x-app: 1"), "{response}");
    assert!(
        !response.contains("keep-alive: 5") && response.contains("ok") && response.contains("x-sum: 7"),
        "{response}"
    );
}

#[tokio::test]
async fn an_upgraded_connection_carries_bytes_both_ways_and_half_closes() {
    let app = listen(|mut stream| async move {
        let head = read_head(&mut stream).await.to_lowercase();
        assert!(head.contains("upgrade: websocket") && head.contains("connection: upgrade"), "{head}");
        let switch =
            b"HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\nand at once";
        stream.write_all(switch).await.unwrap();
        let mut all = Vec::new();
        stream.read_to_end(&mut all).await.unwrap();
        stream.write_all(&all).await.unwrap();
    })
    .await;
    let running = TestSidecar::start(app, 1).await;
    // Its first bytes come with the request.
    let request = "GET /ws HTTP/1.1\r\nhost: a\r\nconnection: Upgrade\r\nupgrade: websocket\r\n\r\nearly,";
    let mut client = send(running.address, request).await;
    let head = read_until(&mut client, "and at once").await.to_lowercase();
    assert!(head.starts_with("http/1.1 101") && head.contains("upgrade: websocket"), "{head}");
    client.write_all(b" and late").await.unwrap();
    client.shutdown().await.unwrap();
    let (echo, ended) = read_to_end(&mut client).await;
    assert_eq!((echo.as_str(), ended), ("early, and late", true));
    // The tunnel's slot is free again once both sides have closed.
    let mut again = send(running.address, request).await;
    assert!(read_until(&mut again, "\r\n\r\n").await.starts_with("HTTP/1.1 101"));
}

#[tokio::test]
async fn an_early_response_reaches_a_client_that_still_sends() {
    let app = listen(|mut stream| async move {
        read_head(&mut stream).await;
        let response = b"HTTP/1.1 413 Content Too Large\r\ncontent-length: 8\r\nconnection: close\r\n\r\ntoo much";
        stream.write_all(response).await.unwrap();
    })
    .await;
    let running = TestSidecar::start(app, 1).await;
    let mut client =
        send(running.address, "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1000000\r\n\r\nthe beginning").await;
    let response = read_until(&mut client, "too much").await;
    assert!(response.starts_with("HTTP/1.1 413") && response.ends_with("too much"), "{response}");
}

#[tokio::test]
async fn the_limit_holds_and_a_rejection_has_a_reason() {
    const PLACES: usize = 11;
    const CLIENTS: usize = 20;
    let app = App::gated().await;
    let running = TestSidecar::start(app.address, 1).await;
    let refused = Arc::new(AtomicUsize::new(0));
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let (mut client, refused) = (send(running.address, GET).await, refused.clone());
        clients.spawn(async move {
            let response = read_until(&mut client, "\r\n\r\n").await;
            if !response.starts_with("HTTP/1.1 200") {
                assert!(response.starts_with("HTTP/1.1 503"), "{response}");
                assert!(response.contains("x-zeroscale-reason: queue_full"), "{response}");
                refused.fetch_add(1, Ordering::SeqCst);
            }
        });
    }
    until("the others are refused", || refused.load(Ordering::SeqCst) == CLIENTS - PLACES).await;
    for served in 1..=PLACES {
        until("the next is at the app", || app.received() == served).await;
        app.release();
    }
    while let Some(client) = clients.join_next().await {
        client.unwrap();
    }
    assert_eq!((app.max_in_flight(), refused.load(Ordering::SeqCst)), (1, CLIENTS - PLACES));
}

#[tokio::test]
async fn a_client_that_leaves_gives_its_slot_back() {
    let app = App::gated().await;
    let running = TestSidecar::start(app.address, 1).await;
    let leaver = send(running.address, GET).await;
    until("the first is at the app", || app.in_flight() == 1).await;
    drop(leaver);
    let mut patient = send(running.address, GET).await;
    app.release();
    until("the second is at the app", || app.received() == 2).await;
    app.release();
    app.release();
    assert_ok(&mut patient).await;
}

#[tokio::test]
async fn a_dead_app_gives_a_handback_or_502() {
    let gone = closed_address();
    let running = TestSidecar::start(gone, 1).await;
    let offer = "GET / HTTP/1.1\r\nhost: a\r\nx-zeroscale-offer: 0011223344556677\r\n\r\n";
    let response = read_until(&mut send(running.address, offer).await, "\r\n\r\n").await;
    assert!(response.contains("x-zeroscale-handback: 0011223344556677 not-sent"), "{response}");
    let plain = read_until(&mut send(running.address, GET).await, "\r\n\r\n").await;
    assert!(plain.starts_with("HTTP/1.1 502") && plain.contains("connect_failed"), "{plain}");
}

#[tokio::test]
async fn served_requests_are_reported() {
    let app = App::start().await.address;
    let mut running = TestSidecar::start(app, 2).await;
    for request in [GET, "GET / HTTP/1.1\r\nhost: a\r\nk-proxy-request: activator\r\n\r\n"] {
        assert!(read_until(&mut send(running.address, request).await, "ok").await.contains("200"));
    }
    let (mut count, mut proxied) = (0.0, 0.0);
    while count < 2.0 {
        let report = timeout(TIMEOUT, running.stats.next()).await.unwrap().unwrap().stats.remove(0).1;
        count += report.request_count;
        proxied += report.proxied_request_count;
    }
    assert_eq!((count, proxied), (2.0, 1.0));
}

#[tokio::test]
async fn a_drain_ends_with_the_last_request() {
    let app = App::gated().await;
    let running = TestSidecar::start(app.address, 1).await;
    let mut last = send(running.address, GET).await;
    until("it is at the app", || app.in_flight() == 1).await;
    running.shutdown.drain();
    app.release();
    let (response, ended) = read_to_end(&mut last).await;
    assert!(ended && response.starts_with("HTTP/1.1 200") && response.ends_with("ok"), "{response}");
    timeout(TIMEOUT, running.ended).await.expect("it ends").unwrap();
}

#[tokio::test]
async fn http2_is_served() {
    let app = App::start().await.address;
    let running = TestSidecar::start(app, 1).await;
    let stream = tokio::net::TcpStream::connect(running.address).await.unwrap();
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let mut client = client.ready().await.unwrap();
    let request = http::Request::get("http://a/").body(()).unwrap();
    let (response, _) = client.send_request(request, true).unwrap();
    assert!(timeout(TIMEOUT, response).await.is_ok());
}
