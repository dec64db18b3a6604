//! Requests that the app did not process.

use crate::support::{Client, Peer, Proxies, payload};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use tests::support::wire::dual::{self, Reply};
use tests::support::wire::frames::{END_STREAM, frame, kind};
use tests::support::wire::h1::Conn;
use tests::support::*;

fn goaway(last: u32, code: u32) -> Vec<u8> {
    frame(kind::GOAWAY, 0, 0, &[last.to_be_bytes(), code.to_be_bytes()].concat())
}

fn refuse(stream: u32) -> Vec<u8> {
    frame(kind::RST_STREAM, 0, stream, &7_u32.to_be_bytes())
}

async fn proxies(app: impl Future<Output = std::net::SocketAddr>) -> Proxies {
    Proxies::with(app.await, |config| config.app_protocol = http_proxy::client::AppProtocol::H2c).await
}

#[tokio::test(start_paused = true)]
async fn streams_beyond_goaway_are_retried_however_often_it_comes() {
    pace_clock();
    for code in [0, 11] {
        let app = listen(move |socket| async move {
            let mut peer = Peer::server(socket, &[]).await;
            while let Some(end) = peer.next_end().await {
                if end.stream == 1 {
                    peer.write(&goaway(1, code)).await;
                    peer.respond(1).await;
                }
            }
        });
        let proxies = proxies(app).await;
        for entry in proxies.entries() {
            Client::Http2.expect_all(entry, 30, 100, "ok").await;
            Client::Http1.expect_all(entry, 30, 100, "ok").await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_upload_is_retried_from_its_first_byte() {
    static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
    const LENGTH: usize = 1_000_000;
    pace_clock();
    let app = listen(|socket| async move {
        if CONNECTIONS.fetch_add(1, SeqCst) > 0 {
            return dual::serve(socket, |call| async move { Reply::ok((call.body == payload(LENGTH)).to_string()) })
                .await;
        }
        let mut peer = Peer::server(socket, &[]).await;
        while peer.next().await.unwrap().kind != kind::DATA {}
        peer.write(&[refuse(1), goaway(1, 0)].concat()).await;
        while peer.next().await.is_some() {}
    });
    Client::Http1.expect_all(proxies(app).await.sidecar.address, 1, LENGTH, "true").await;
}

#[tokio::test]
async fn a_stream_that_goaway_covers_is_not_retried() {
    static SEEN: AtomicUsize = AtomicUsize::new(0);
    let app = listen(|socket| async move {
        let mut peer = Peer::server(socket, &[]).await;
        if let Some(end) = peer.next_end().await {
            SEEN.fetch_add(1, SeqCst);
            peer.write(&goaway(end.stream, 2)).await;
        }
    });
    assert_eq!(Client::Http2.post(proxies(app).await.activator.address, 3).await.unwrap().0, 502);
    assert_eq!(SEEN.load(SeqCst), 1);
}

#[tokio::test]
async fn a_lasting_refusal_is_passed_on() {
    let app = listen(|socket| async move {
        let mut peer = Peer::server(socket, &[]).await;
        while let Some(end) = peer.next_end().await {
            peer.write(&refuse(end.stream)).await;
        }
    });
    let proxies = proxies(app).await;
    for entry in proxies.entries() {
        let error = Client::Http2.post(entry, 3).await.unwrap_err();
        assert_eq!(error.downcast_ref().and_then(h2::Error::reason), Some(h2::Reason::REFUSED_STREAM), "{error}");
        assert_eq!(Client::Http1.post(entry, 3).await.unwrap().0, 503);
    }
}

#[tokio::test]
async fn the_stream_limit_holds_from_the_first_request() {
    static MOST: AtomicUsize = AtomicUsize::new(0);
    let app = listen(|socket| async move {
        let (mut peer, mut open) = (Peer::server(socket, &[0, 3, 0, 0, 0, 2]).await, Vec::new());
        loop {
            // Responding only in pauses lets an excess stream show.
            match tokio::time::timeout(std::time::Duration::from_millis(20), peer.next()).await {
                Ok(None) => return,
                Ok(Some(next)) => open.extend((next.flags & END_STREAM != 0).then_some(next.stream)),
                Err(_) => {
                    MOST.fetch_max(open.len(), SeqCst);
                    for stream in open.drain(..) {
                        peer.respond(stream).await;
                    }
                }
            }
        }
    });
    Client::Http2.expect_all(proxies(app).await.activator.address, 20, 3, "ok").await;
    assert!((1..=2).contains(&MOST.load(SeqCst)), "{MOST:?}");
}

#[tokio::test]
async fn an_idempotency_key_allows_a_retry_after_a_stale_connection() {
    let app = listen(|socket| async move {
        let mut connection = Conn::over(socket);
        connection.request().await;
        let _ = connection.send(OK).await;
        connection.request().await;
    });
    let proxies = Proxies::start(app.await).await;
    let mut client = Conn::open(proxies.sidecar.address).await.unwrap();
    for header in ["a: b", "Idempotency-Key: k", "te: trailers\r\nx-idempotency-key: k"] {
        client
            .send(format!("POST / HTTP/1.1\r\nhost: a\r\n{header}\r\ncontent-length: 0\r\n\r\n").as_bytes())
            .await
            .unwrap();
        assert_eq!(client.response().await.unwrap().status, 200, "{header}");
    }
}

#[tokio::test]
async fn a_long_http2_upload_survives_a_handback() {
    static OFFERS: AtomicUsize = AtomicUsize::new(0);
    const LENGTH: usize = 200_000;
    let app = dual::app(|call| async move { Reply::ok((call.body == payload(LENGTH)).to_string()) }).await;
    let unreachable = tokio::net::TcpSocket::new_v4().unwrap();
    unreachable.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let broken = TestSidecar::start(unreachable.local_addr().unwrap(), 0).await;
    let tap = listen(move |socket| {
        OFFERS.fetch_add(1, SeqCst);
        relay(socket, broken.address)
    });
    let Proxies { sidecar, activator, .. } = Proxies::start(app).await;
    activator.ready(&[("broken", tap.await)]).await;
    let upload = tokio::spawn(Client::Http2.expect_all(activator.address, 1, LENGTH, "true"));
    until("the request is handed back", || OFFERS.load(SeqCst) > 0 && activator.held() == 1).await;
    activator.ready(&[("pod", sidecar.address)]).await;
    upload.await.unwrap();
}
