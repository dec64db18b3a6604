//! Streams of different clients that share the proxies' memory, and their connections to an app.

use crate::support::{Peer, Proxies};
use bytes::Bytes;
use futures::future::join_all;
use http::{Request, Response};
use http_proxy::client::AppProtocol;
use std::future::poll_fn;
use tests::support::wire::frames::kind;
use tests::support::wire::h2c;
use tests::support::*;

fn call(path: &str) -> Request<()> {
    let mut request = h2c::request("POST", path);
    request.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
    request
}

#[tokio::test]
async fn thousands_of_idle_streams_leave_a_download_its_window() {
    const WINDOW_BYTES: usize = 64 << 10;
    let app = listen(|socket| async move {
        let Ok(mut connection) = h2::server::handshake(socket).await else { return };
        let mut idle = Vec::new();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            let mut body: h2::SendStream<Bytes> = respond.send_response(Response::new(()), false).unwrap();
            if request.uri().path() == "/idle" {
                idle.push(body);
                continue;
            }
            // It responds only once it may send this much without waiting.
            tokio::spawn(async move {
                body.reserve_capacity(WINDOW_BYTES);
                while body.capacity() < WINDOW_BYTES {
                    poll_fn(|cx| body.poll_capacity(cx)).await.unwrap().unwrap();
                }
                body.send_data(vec![0; WINDOW_BYTES].into(), true).unwrap();
            });
        }
    });
    let proxies = Proxies::with(app.await, |config| config.app_protocol = AppProtocol::H2c).await;
    let mut idle = Vec::new();
    for _ in 0..15 {
        let client = h2c::Client::open(proxies.activator.address).await.unwrap();
        let open = async |_| client.begin(call("/idle"), true).await.unwrap().0.await.unwrap();
        idle.extend(join_all((0..200).map(open)).await);
        let download = client.fetch(call("/download")).await;
        assert_eq!(download.unwrap().body.len(), WINDOW_BYTES, "beside {} streams", idle.len());
    }
}

#[derive(Clone, Copy, Debug)]
enum Server {
    Tomcat,
    /// It is busy, and sees its streams only when it must acknowledge something.
    Tonic,
    Netty,
}

impl Server {
    /// `unseen` are the cancels since its last acknowledgement.
    fn bears(self, served: usize, cancels: usize, unseen: usize, open: usize) -> bool {
        match self {
            Server::Tomcat => cancels <= 3 + served / 2 && open <= 20,
            Server::Tonic => unseen <= 20,
            Server::Netty => cancels <= 200,
        }
    }

    fn settings(self) -> &'static [u8] {
        if matches!(self, Server::Tomcat) { &[0, 3, 0, 0, 0, 100] } else { &[] }
    }
}

#[tokio::test]
async fn cancels_never_end_a_connection_that_another_client_uses() {
    for (seed, server) in (0..6).zip([Server::Tomcat, Server::Tonic, Server::Netty].into_iter().cycle()) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (open, ended) = (Counter::default(), Counter::default());
        let counters = (open.clone(), ended.clone());
        // It never responds to a request without a body.
        let app = listen(move |socket| {
            let (open, ended) = counters.clone();
            async move {
                socket.set_nodelay(true).unwrap();
                let mut peer = Peer::server(socket, server.settings()).await;
                let (mut hanging, mut served, mut cancels) = (Vec::new(), 0, 0);
                let (mut acknowledged, mut seen) = (0, 0);
                while let Some(next) = peer.next().await {
                    if std::mem::replace(&mut acknowledged, peer.acknowledgements) < peer.acknowledgements {
                        seen = cancels;
                    }
                    match (next.kind, next.flags & 1 == 1) {
                        (kind::HEADERS, true) => hanging.push(open.enter()),
                        (kind::DATA, true) => {
                            served += 1;
                            peer.respond(next.stream).await;
                        }
                        (kind::RST_STREAM, _) => {
                            cancels += 1;
                            hanging.pop();
                        }
                        _ => {}
                    }
                    if !server.bears(served, cancels, cancels - seen, hanging.len()) {
                        return drop(ended.enter());
                    }
                }
            }
        });
        let proxies = Proxies::with(app.await, |config| config.app_protocol = AppProtocol::H2c).await;
        let client = h2c::Client::open(proxies.entries()[rng.usize(..3)]).await.unwrap();
        let _bystander = client.begin(h2c::request("GET", "/"), true).await.unwrap();
        for _ in 0..8 {
            for _ in 0..rng.usize(..60) {
                let (response, mut body) = client.begin(call("/"), false).await.unwrap();
                body.send_data("x".into(), true).unwrap();
                assert_eq!(h2c::read(response).await.unwrap().status, 200);
            }
            let count = rng.usize(1..80);
            let calls = join_all((0..count).map(|_| client.begin(h2c::request("GET", "/"), true))).await;
            poll(TIMEOUT, async || open.in_flight(), |open| *open == count + 1).await.unwrap();
            drop(calls);
            until("they are cancelled", || open.in_flight() <= 1).await;
            assert_eq!((open.in_flight(), ended.received()), (1, 0), "seed {seed}: {server:?}");
        }
    }
}
