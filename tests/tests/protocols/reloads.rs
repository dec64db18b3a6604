//! An app that reloads: it closes its connections, and may then speak another HTTP version.

use crate::support::{Client, Proxies};
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::wire::dual::{self, Reply};
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::sleep;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Speaks {
    Http1,
    /// As Go does, it closes an HTTP/1 connection without a word.
    Http2,
    Both,
}

struct Reloading {
    address: SocketAddr,
    connections: Counter,
    speaks: watch::Sender<Speaks>,
}

impl Reloading {
    /// It responds with the request's version.
    async fn start(first: Speaks) -> Reloading {
        let (speaks, connections) = (watch::Sender::new(first), Counter::default());
        let (current, counter) = (speaks.clone(), connections.clone());
        let address = listen(move |mut socket| {
            let (mut reloads, open) = (current.subscribe(), counter.enter());
            let speaks = *reloads.borrow();
            let serve = async move {
                let _ = match (speaks, dual::speaks_http2(&socket).await) {
                    (Speaks::Http1, true) => socket.write(b"HTTP/1.1 400 Bad Request\r\n\r\n").await,
                    (Speaks::Http2, false) => socket.read(&mut [0; 4096]).await,
                    _ => {
                        return dual::serve(socket, |call| async move { Reply::ok(format!("{:?}", call.version)) })
                            .await;
                    }
                };
            };
            async move {
                tokio::select! { () = serve => {}, _ = reloads.changed() => {} }
                drop(open);
            }
        });
        Reloading { address: address.await, connections, speaks }
    }

    async fn reload(&self, speaks: Speaks) {
        self.speaks.send_replace(speaks);
        until("its connections have closed", || self.connections.in_flight() == 0).await;
    }
}

#[tokio::test]
async fn connections_are_reused_after_any_number_of_reloads() {
    const POST: &str = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\nx";
    const GET: &str = "GET / HTTP/1.1\r\nhost: a\r\n\r\n";
    for (seed, request) in (0..6).zip([GET, POST].iter().cycle()) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let app = Reloading::start(Speaks::Http1).await;
        let proxies = Proxies::start(app.address).await;
        let entry = proxies.entries()[rng.usize(..3)];
        for _ in 0..rng.u8(1..4) {
            Client::Http1.expect_all(entry, rng.usize(8..32), 0, "HTTP/1.1").await;
            app.reload(Speaks::Http1).await;
        }
        let before = app.connections.received();
        for _ in 0..20 {
            assert_eq!(h1::fetch(entry, request.as_bytes()).await.unwrap().status, 200);
            // The connection gets older than those that the reload has closed.
            sleep(Duration::from_millis(25)).await;
        }
        let opened = app.connections.received() - before;
        assert!(opened <= 8, "seed {seed}: {opened} connections for 20 requests");
    }
}

#[tokio::test(start_paused = true)]
async fn clients_of_both_versions_are_served_whatever_the_app_spoke_before() {
    pace_clock();
    let all = [Speaks::Http1, Speaks::Http2, Speaks::Both];
    for (before, after) in all.into_iter().flat_map(|before| all.map(|after| (before, after))) {
        for (client, length) in [(Client::Http1, 0), (Client::Http1, 3), (Client::Http2, 0), (Client::Http2, 3)] {
            let case = format!("{before:?}, then {after:?}: {client:?}, {length} bytes");
            let app = Reloading::start(before).await;
            let sidecar = TestSidecar::start(app.address, 0).await;
            let status = async || client.post(sidecar.address, length).await.map_or(0, |(status, _)| status);
            assert_eq!(status().await, 200, "{case}");
            app.reload(after).await;
            // The request that finds the change may fail, because the app may have read it.
            assert!(status().await == 200 || before != after, "{case}");
            assert_eq!([status().await, status().await], [200, 200], "{case}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn grpc_reaches_an_app_that_has_turned_http2_on() {
    pace_clock();
    let app = Reloading::start(Speaks::Http1).await;
    let sidecar = TestSidecar::start(app.address, 0).await;
    let call = async || {
        let mut request = h2c::request("POST", "/");
        request.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
        h2c::Client::open(sidecar.address).await.unwrap().fetch(request).await.unwrap().body
    };
    assert_eq!(call().await, b"HTTP/1.1");
    app.reload(Speaks::Both).await;
    // The pause between two probes.
    sleep(Duration::from_secs(1)).await;
    assert_eq!(call().await, b"HTTP/2.0");
}
