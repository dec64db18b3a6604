//! What the way from an activator to its sidecar carries besides requests: handbacks, upgrades, drains and stops. A call
//! must do as a connection does. `overload/abandoned.rs` has the cancels.

use crate::support::{Client, Peer, pair, payload};
use http_proxy::client::AppProtocol;
use http_proxy::server::worker::Workers;
use runtime::net::fds::Budget;
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::websocket::{CLOSE, Socket, TEXT};
use tests::support::wire::h1;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const GOING_AWAY: u16 = 1001;

fn http1(config: &mut queue_proxy::Config) {
    config.app_protocol = AppProtocol::Http1;
}

async fn ends(sidecar: TestSidecar) {
    timeout(TIMEOUT, sidecar.ended).await.expect("the sidecar ends").unwrap();
}

#[tokio::test]
async fn a_full_sidecar_hands_a_request_back_with_its_whole_body() {
    for target in TARGETS {
        for client in [Client::Http1, Client::Http2] {
            for length in [0, 100, 40_000, 1 << 20] {
                let app = App::gated().await;
                let (_sidecar, activator) = pair(target, app.address, 1, http1).await;
                let mut first = send(activator.address, GET).await;
                until("the first has the slot", || app.in_flight() == 1).await;
                let second = tokio::spawn(client.post(activator.address, length));
                until("the second is back in the queue", || activator.held() == 1).await;
                app.release();
                assert_ok(&mut first).await;
                app.release();
                assert_eq!(second.await.unwrap().unwrap(), (200, "ok".to_owned()), "{target:?} {client:?} {length}");
                assert!(app.bodies() == [String::from_utf8_lossy(&payload(length))], "{target:?} {client:?} {length}");
                assert_eq!(app.max_in_flight(), 1);
            }
        }
    }
}

#[tokio::test]
async fn a_request_that_a_dead_app_did_not_get_waits_until_the_sidecars_probe_passes() {
    for target in TARGETS {
        let address = closed_address();
        let (_sidecar, activator) = pair(target, address, 1, |_| {}).await;
        let post = tokio::spawn(Client::Http1.post(activator.address, 300_000));
        until("it is held", || activator.held() == 1).await;
        let app = App::at(address).await;
        assert_eq!(post.await.unwrap().unwrap().0, 200, "{target:?}");
        assert_eq!(app.received(), 1);
    }
}

#[tokio::test]
async fn a_tunnel_keeps_the_sidecars_slot_until_it_closes() {
    for target in TARGETS {
        let app = App::start().await;
        let (_sidecar, activator) = pair(target, app.address, 1, |_| {}).await;
        let mut socket = Socket::open(activator.address, "/ws").await.unwrap();
        let mut waiting = send(activator.address, GET).await;
        until("the request waits for the slot", || activator.held() == 1).await;
        assert_eq!(socket.exchange(TEXT, b"hello").await.unwrap().payload, b"hello");
        assert_eq!(app.received(), 1, "{target:?}");
        drop(socket);
        assert_ok(&mut waiting).await;
    }
}

#[tokio::test]
async fn the_sidecars_drain_and_its_limits_close_a_websocket_with_a_frame() {
    let short = Some(Duration::from_millis(300));
    for target in TARGETS {
        for (life, idle) in [(None, None), (short, None), (None, short)] {
            let app = App::start().await;
            let (sidecar, activator) = pair(target, app.address, 0, |config| {
                config.tunnel_timeout = Duration::ZERO;
                config.timeouts.upgrade = life;
                config.timeouts.idle = idle;
            })
            .await;
            let mut socket = Socket::open(activator.address, "/ws").await.unwrap();
            if life.or(idle).is_none() {
                sidecar.shutdown.drain();
            }
            let close = timeout(TIMEOUT, socket.reader.next()).await.unwrap().unwrap().expect("a frame");
            assert_eq!((close.opcode, close.code()), (CLOSE, Some(GOING_AWAY)), "{target:?} {life:?} {idle:?}");
            sidecar.shutdown.drain();
            ends(sidecar).await;
        }
    }
}

#[tokio::test]
async fn a_drain_waits_for_an_open_request_while_a_new_one_goes_to_the_next_pod() {
    for target in TARGETS {
        let old_app = App::gated().await;
        let (old, activator) = pair(target, old_app.address, 0, |_| {}).await;
        let mut open = send(activator.address, GET).await;
        until("it is at the app", || old_app.in_flight() == 1).await;
        old.shutdown.drain();
        // A request that the sidecar has still taken is one more open one.
        let mut later = Vec::new();
        while activator.held() == 0 {
            later.push(send(activator.address, "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\nx").await);
            until("it has arrived", || activator.held() + old_app.in_flight() == 1 + later.len()).await;
        }
        let new_app = App::start().await;
        let new = TestSidecar::of(target, new_app.address, 0, |_| {}).await;
        activator.ready_at(&[&new]).await;
        assert_ok(&mut later.pop().unwrap()).await;
        assert!(!old.ended.is_finished(), "{target:?}");
        old_app.release_all();
        assert_ok(&mut open).await;
        ends(old).await;
    }
}

#[tokio::test]
async fn a_stop_fails_a_write_and_sends_a_read_to_the_next_pod() {
    for target in TARGETS {
        let old_app = App::gated().await;
        let (old, activator) = pair(target, old_app.address, 0, |_| {}).await;
        let mut read = send(activator.address, GET).await;
        let write = tokio::spawn(Client::Http1.post(activator.address, 10));
        until("both are at the app", || old_app.in_flight() == 2).await;
        old.shutdown.stop();
        assert_eq!(write.await.unwrap().unwrap().0, 502, "{target:?}");
        let new_app = App::start().await;
        let new = TestSidecar::of(target, new_app.address, 0, |_| {}).await;
        activator.ready_at(&[&new]).await;
        assert_ok(&mut read).await;
        assert_eq!(new_app.received(), 1, "{target:?}");
    }
}

#[tokio::test]
async fn a_stop_cuts_a_response_off_whether_its_client_reads_or_not() {
    for target in TARGETS {
        for is_blocked in [false, true] {
            let (closed, mut app_has_closed) = tokio::sync::mpsc::channel(1);
            let app = listen(move |mut stream| {
                let closed = closed.clone();
                async move {
                    read_head(&mut stream).await;
                    let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 999999999999\r\n\r\npart").await;
                    while is_blocked && stream.write_all(&[b'x'; 1 << 16]).await.is_ok() {}
                    read_to_end(&mut stream).await;
                    closed.send(()).await.unwrap();
                }
            });
            let (sidecar, activator) = pair(target, app.await, 0, |_| {}).await;
            let mut client = send(activator.address, GET).await;
            assert!(read_until(&mut client, "part").await.starts_with("HTTP/1.1 200"));
            sidecar.shutdown.stop();
            timeout(TIMEOUT, app_has_closed.recv()).await.expect("the app's connection closes");
            let rest = timeout(TIMEOUT, tokio::io::copy(&mut client, &mut tokio::io::sink())).await;
            assert!(rest.is_ok(), "{target:?}: the client's connection stays open");
        }
    }
}

#[tokio::test]
async fn a_body_that_its_client_breaks_is_the_clients_fault() {
    for target in TARGETS {
        let app = App::gated().await;
        let (_sidecar, activator) = pair(target, app.address, 0, |_| {}).await;
        let head = "POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n";
        let mut client = send(activator.address, head).await;
        until("it is at the app", || app.in_flight() == 1).await;
        client.write_all(b"no size\r\n").await.unwrap();
        let (response, is_closed) = read_to_end(&mut client).await;
        assert!(response.contains("x-zeroscale-reason: malformed") && is_closed, "{target:?}: {response}");
    }
}

/// Serves one connection at a time, for as long as that stays open.
async fn serial_app(protocol: AppProtocol) -> SocketAddr {
    let listener = TcpListener::bind(ANY_PORT).await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            if protocol == AppProtocol::H2c {
                let mut peer = Peer::server(stream, &[]).await;
                while let Some(request) = peer.next_end().await {
                    peer.respond(request.stream).await;
                }
            } else {
                while !read_head(&mut stream).await.is_empty() && stream.write_all(OK).await.is_ok() {}
            }
        }
    });
    address
}

#[tokio::test]
async fn the_idle_connection_of_one_worker_blocks_no_other_at_an_app_that_serves_one_at_a_time() {
    const WORKERS: usize = 3;
    for protocol in [AppProtocol::Http1, AppProtocol::H2c] {
        let app = serial_app(protocol).await;
        let sidecar = TestSidecar::of(Target::Call, app, 0, |config| config.app_protocol = protocol).await;
        let workers = |shutdown: &_| {
            let workers = Workers::spawn(WORKERS, shutdown, &Budget::unlimited()).unwrap();
            workers.join_pools();
            workers
        };
        let activator = TestActivator::on(workers, |_| {}).await;
        activator.ready_at(&[&sidecar]).await;
        // Each connection goes to the worker that has the fewest.
        let mut clients = Vec::new();
        for _ in 0..WORKERS {
            clients.push(h1::Conn::over(TcpStream::connect(activator.address).await.unwrap()));
        }
        for at_once in [1, WORKERS] {
            for _ in 0..5 {
                for group in clients.chunks_mut(at_once) {
                    for client in group.iter_mut() {
                        client.send(GET.as_bytes()).await.unwrap();
                    }
                    for client in group {
                        // The pool would close an idle connection by itself after more than this.
                        let response = timeout(TIMEOUT / 2, client.response()).await.expect("a response");
                        assert_eq!(response.unwrap().status, 200, "{protocol:?}");
                    }
                }
            }
        }
        activator.shutdown.stop();
    }
}
