//! How connections are opened, shared and closed.

use crate::support::{Client, Proxies};
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::message::request::RequestHead;
use http_proxy::protocol::websocket::GOING_AWAY;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::handled::Handled;
use http_proxy::server::serve::{Port, PortService, Settings, serve_requests};
use http_proxy::server::worker::{Worker, Workers};
use model::compat::Compat;
use model::service::HoldSlot;
use queue_proxy::Readiness;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tests::support::wire::h1::{self, Conn};
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::{sleep, timeout};

/// An app with a tiny listen backlog that serves `requests` on one connection
/// before it accepts the next.
fn serial_app(requests: usize, response: &'static [u8]) -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(2).unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let mut connection = Conn::over(socket);
            for _ in 0..requests {
                if connection.request().await.is_none() || connection.send(response).await.is_err() {
                    break;
                }
            }
        }
    });
    address
}

#[tokio::test]
async fn a_burst_passes_through_a_small_listen_backlog() {
    let proxies = Proxies::start(serial_app(1, b"HTTP/1.0 200 OK\r\n\r\nok")).await;
    for entry in proxies.entries() {
        Client::Http1.expect_all(entry, 100, 2000, "ok").await;
    }
}

#[tokio::test]
async fn idle_connections_starve_neither_requests_nor_probes() {
    let start = async || {
        let app = serial_app(usize::MAX, OK);
        let probe = format!(r#"{{"httpGet":{{"port":{}}},"periodSeconds":1,"timeoutSeconds":3600}}"#, app.port());
        let readiness = Readiness::parse(&probe, false, app, Compat::Better).unwrap();
        Proxies::with(app, |config| config.readiness = readiness.clone()).await
    };
    // Each sidecar needs an app of its own.
    let proxies = start().await;
    let other = start().await;
    let [sidecar, activator, _] = proxies.entries();
    for entry in [sidecar, activator, other.entries()[2]] {
        Client::Http1.expect_all(entry, 10, 1, "ok").await;
        // The pooled connection becomes too old to be trusted with a POST.
        sleep(Duration::from_millis(300)).await;
        Client::Http1.expect_all(entry, 1, 1, "ok").await;
        Client::Http2.expect_all(entry, 3, 1, "ok").await;
    }
    let probe = b"GET / HTTP/1.1\r\nhost: a\r\nuser-agent: kube-probe/1\r\nk-network-probe: queue\r\n\r\n";
    assert_eq!(h1::fetch(proxies.sidecar.address, probe).await.unwrap().body, b"queue");
}

#[tokio::test]
async fn after_an_early_response_the_close_is_announced_or_the_connection_goes_on() {
    let app = listen(|mut socket| async move {
        let response = match read_head(&mut socket).await.starts_with("PUT /streamed") {
            true => "HTTP/1.1 200 OK\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
            false => "HTTP/1.1 413 Too Large\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
        };
        let _ = socket.write_all(response.as_bytes()).await;
        let _ = socket.read_to_end(&mut Vec::new()).await;
    });
    let proxies = Proxies::start(app.await).await;
    for entry in proxies.entries() {
        for (path, framing, rest) in [
            ("/", "content-length: 1000000", None),
            ("/", "transfer-encoding: chunked", None),
            ("/", "content-length: 100000", Some(100_000)),
            ("/streamed", "content-length: 1000000", Some(1_000_000)),
        ] {
            let mut client = Conn::open(entry).await.unwrap();
            client.send(format!("PUT {path} HTTP/1.1\r\nhost: a\r\n{framing}\r\n\r\n").as_bytes()).await.unwrap();
            assert_eq!(
                client.response().await.unwrap().field("connection") == "close",
                rest.is_none(),
                "{path} {framing}"
            );
            if let Some(rest) = rest {
                client.send(&[&vec![0; rest], GET.as_bytes()].concat()).await.unwrap();
                assert_eq!(client.response().await.unwrap().status, 413);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_websocket_that_times_out_gets_a_close_frame() {
    const UPGRADE: &str = "connection: upgrade\r\nupgrade: websocket\r\n\r\n";
    pace_clock();
    let app = listen(|mut socket| async move {
        read_head(&mut socket).await;
        let _ = socket.write_all(format!("HTTP/1.1 101 Switching\r\n{UPGRADE}").as_bytes()).await;
        let _ = socket.read_to_end(&mut Vec::new()).await;
    })
    .await;
    let limit = Some(Duration::from_secs(2));
    for limits in [(limit, None), (None, limit)] {
        let proxies = Proxies::with(app, |config| (config.timeouts.upgrade, config.timeouts.idle) = limits).await;
        let mut client = send(proxies.activator.address, &format!("GET / HTTP/1.1\r\nhost: a\r\n{UPGRADE}")).await;
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
        let mut frames = Vec::new();
        timeout(TIMEOUT, client.read_to_end(&mut frames)).await.unwrap().unwrap();
        assert_eq!(frames, GOING_AWAY);
    }
}

#[tokio::test(start_paused = true)]
async fn with_hold_slot_the_app_does_not_see_a_disconnect() {
    pace_clock();
    let (tell, mut seen) = tokio::sync::mpsc::unbounded_channel();
    let app = listen(move |stream| {
        tell.send(stream).unwrap();
        std::future::ready(())
    })
    .await;
    let sidecar = TestSidecar::with(app, 1, |config| config.hold_slot = HoldSlot::Always).await;
    let free_slots = async |wait_ms| {
        let header = http_proxy::message::headers::AWAIT_SLOT;
        let probe = format!(
            "GET / HTTP/1.1\r\nhost: a\r\nuser-agent: kube-probe/1\r\nk-network-probe: queue\r\n{header}: {wait_ms}\r\n\r\n"
        );
        let response = h1::fetch(sidecar.address, probe.as_bytes()).await.unwrap();
        response.field(http_proxy::message::headers::FREE.as_str()).to_owned()
    };
    let client = send(sidecar.address, GET).await;
    let mut at_app = seen.recv().await.unwrap();
    assert!(read_head(&mut at_app).await.starts_with("GET /"));
    client.set_zero_linger().unwrap();
    drop(client);
    assert_eq!(free_slots(300).await, "0");
    assert_eq!(at_app.try_read(&mut [0]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    at_app.write_all(OK).await.unwrap();
    assert_eq!(free_slots(10_000).await, "1");
}

#[tokio::test]
async fn accepted_connections_run_a_keepalive_timer() {
    let app = App::start().await;
    let proxies = Proxies::start(app.address).await;
    for entry in proxies.entries() {
        Client::Http1.expect_all(entry, 1, 0, "ok").await;
        let client = send(entry, "G").await;
        let client_port = client.local_addr().unwrap().port();
        until("the kernel shows a keepalive timer", || {
            let accepted = sockets::on_port(entry.port());
            accepted.iter().any(|socket| socket.remote_port == client_port && socket.has_keepalive_timer)
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lingering_port_serves_its_backlog_and_then_closes_idle_connections() {
    pace_clock();
    let (listener, shutdown) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Shutdown::new());
    let address = listener.local_addr().unwrap();
    let (mut late, mut idle) = (Conn::open(address).await.unwrap(), Conn::open(address).await.unwrap());
    let workers = Workers::only(Worker::here(&shutdown, Budget::unlimited()));
    shutdown.drain();
    let port = Port::from(listener).lingering(Duration::from_secs(4));
    serve_requests(port, workers, Settings::default(), shutdown, Empty).await;
    assert!(timeout(Duration::from_millis(700), late.more()).await.is_err(), "the connection stays open");
    late.send(GET.as_bytes()).await.unwrap();
    assert_eq!(late.response().await.unwrap().field("connection"), "close");
    assert_eq!(idle.more().await.unwrap(), 0);
}

/// Responds without a body.
struct Empty;

impl PortService for Empty {
    fn handle(&self, _: &Arc<Downstream>, _: RequestHead, _: Incoming) -> impl Future<Output = Handled> + use<> {
        std::future::ready(Handled::Reply(http::Response::new(Body::empty()).into()))
    }
}
