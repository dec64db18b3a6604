//! A drain warns clients, serves what has arrived, and delivers what was sent, on every kind of port.

use super::app::{App, Fate};
use super::client::{Client, GENERAL, Outcome, Request};
use super::ms;
use super::proxy::{KINDS, Kind, Proxy};
use rustix::process::Signal;
use tests::support::latency::SlowNetwork;
use tests::support::wire::frames::{self, END_STREAM, Frame, kind};
use tests::support::wire::h1::Conn;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const SETTLE: &str = "ZEROSCALE_DRAIN_SETTLE";

/// The `Connection` header of the response to a GET.
async fn connection_header(connection: &mut Conn, header: &'static str) -> String {
    connection.send(&Request::get(Fate::Keep).with_header(header).as_http1()).await.unwrap();
    let response = connection.response().await.unwrap();
    assert_eq!(response.status, 200);
    response.field("connection").to_owned()
}

/// A connection that has had a response.
async fn kept(address: std::net::SocketAddr) -> Conn {
    let mut connection = Conn::open(address).await.unwrap();
    assert_ne!(connection_header(&mut connection, "").await, "close");
    connection
}

/// An HTTP/2 client that replies to nothing.
struct Mute(TcpStream, Vec<u8>);

impl Mute {
    async fn open(address: std::net::SocketAddr) -> Mute {
        Mute(frames::open(address, &[]).await.unwrap(), Vec::new())
    }

    /// The frames up to the head of the response.
    async fn get(&mut self, stream: u32) -> Vec<Frame> {
        self.0.write_all(&frames::head(stream, END_STREAM, &frames::fields(frames::GET))).await.unwrap();
        self.until(kind::HEADERS).await
    }

    /// The frames up to the first of this kind, or up to the close.
    async fn until(&mut self, last: u8) -> Vec<Frame> {
        let mut all: Vec<Frame> = Vec::new();
        while all.last().is_none_or(|frame| frame.kind != last)
            && let Some(frame) = timeout(TIMEOUT, frames::next(&mut self.0, &mut self.1)).await.unwrap()
        {
            all.push(frame);
        }
        all
    }

    async fn last_stream_of_goaway(&mut self) -> u32 {
        let goaway = self.until(kind::GOAWAY).await.pop().filter(|frame| frame.kind == kind::GOAWAY).expect("a GOAWAY");
        u32::from_be_bytes(goaway.payload[..4].try_into().unwrap())
    }
}

#[tokio::test]
async fn only_http1_responses_announce_the_close_while_the_port_is_still_open() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    let app = App::start().await;
    for kind in KINDS {
        let proxy = Proxy::start(kind, &network, app.address, &[(SETTLE, "1h")]).await;
        let mut connections = [kept(proxy.near).await, kept(proxy.near).await];
        let mut early = Mute::open(proxy.near).await;
        early.get(1).await;
        proxy.terminate();

        let is_announced = async || connection_header(&mut Conn::open(proxy.near).await.unwrap(), "").await == "close";
        wait_for("the close is announced", is_announced).await.unwrap();
        for (connection, header) in connections.iter_mut().zip(["", GENERAL]) {
            assert_eq!(connection_header(connection, header).await, "close", "{kind:?} {header}");
            assert_eq!(connection.more().await.unwrap(), 0);
        }

        // Java, httpx and undici fail their open requests at a GOAWAY, and would meet another on each new connection.
        for mut connection in [early, Mute::open(proxy.near).await] {
            for stream in [3, 5, 7] {
                let frames = connection.get(stream).await;
                assert!(frames.iter().all(|frame| frame.kind != kind::GOAWAY), "{kind:?}");
                assert_eq!(frames.last().unwrap().kind, kind::HEADERS, "{kind:?}");
            }
        }
    }
}

#[tokio::test]
async fn http2_gets_goaway_when_the_port_closes() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    let app = App::start().await;
    for kind in KINDS {
        let proxy = Proxy::start(kind, &network, app.address, &[(SETTLE, "0s")]).await;
        let mut http2 = Mute::open(proxy.near).await;
        http2.get(1).await;
        proxy.terminate();
        assert_eq!(http2.last_stream_of_goaway().await, u32::MAX >> 1, "{kind:?}");

        // The final GOAWAY needs no reply, and no PING follows the first, on which Python's h2 would fail.
        let rest = http2.until(u8::MAX).await;
        assert_eq!(Vec::from_iter(rest.iter().map(|frame| frame.kind)), [kind::GOAWAY], "{kind:?}");
        assert_eq!(rest[0].payload[..4], 1_u32.to_be_bytes());
    }
}

#[tokio::test]
async fn strict_mode_announces_nothing_before_the_port_closes() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    let app = App::start().await;
    for kind in [Kind::Sidecar, Kind::Activator] {
        let proxy = Proxy::start(kind, &network, app.address, &[(SETTLE, "1h"), ("ZEROSCALE_COMPAT", "strict")]).await;
        let probe = b"GET / HTTP/1.1\r\nhost: a\r\nk-network-probe: probe\r\nk-network-hash: h\r\n\r\n";
        let mut connection = Conn::open(proxy.near).await.unwrap();
        proxy.begin_drain().await;
        connection.send(probe).await.unwrap();
        assert_eq!(connection.response().await.unwrap().field("connection"), "", "{kind:?}");
    }
}

#[tokio::test]
async fn a_request_that_arrives_while_the_proxy_is_stalled_is_served() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    let app = App::start().await;
    let stall = async |kind| {
        let proxy = Proxy::start(kind, &network, app.address, &[(SETTLE, "0s")]).await;
        let mut connections = Vec::new();
        for _ in 0..5 {
            connections.push(kept(proxy.near).await);
        }
        proxy.terminate();
        proxy.until_closed().await;
        proxy.signal(Signal::STOP);
        for connection in &mut connections {
            connection.send(&Request::new("POST", 5).as_http1()).await.unwrap();
        }
        // Longer than the linger, and than the further time of an unfinished head.
        sleep(ms(3000)).await;
        proxy.signal(Signal::CONT);
        for connection in &mut connections {
            assert_eq!(connection.response().await.expect("a response").summary(), "200 ", "{kind:?}");
        }
        assert_eq!(proxy.exit_code().await, 0);
    };
    tokio::join!(stall(Kind::Ingress), stall(Kind::Sidecar), stall(Kind::Activator));
}

#[tokio::test]
async fn an_idle_connection_from_another_machine_outlasts_the_activators_port_by_seconds() {
    let Some(network) = SlowNetwork::enter(ms(20)) else { return };
    let app = App::start().await;
    let proxy = Proxy::start(Kind::Ingress, &network, app.address, &[(SETTLE, "0s")]).await;
    let mut near = kept(proxy.near).await;
    let mut far = kept(proxy.far).await;
    proxy.terminate();
    assert_eq!(timeout(TIMEOUT, near.more()).await.unwrap().unwrap(), 0);
    assert!(timeout(ms(1000), far.more()).await.is_err(), "it stays open");
    assert_eq!(connection_header(&mut far, "").await, "close");
    assert_eq!(proxy.exit_code().await, 0);
}

#[tokio::test]
async fn a_large_response_in_flight_arrives_although_its_client_goes_on_sending() {
    let Some(network) = SlowNetwork::enter(ms(100)) else { return };
    let app = App::start().await;
    let large = || {
        let mut request = Request::get(Fate::Keep).with_work(ms(1000));
        request.script.response_bytes = 200_000;
        request
    };
    for kind in KINDS {
        let proxy = Proxy::start(kind, &network, app.address, &[(SETTLE, "0s")]).await;
        let requests = [large(), large()];
        let http1 = async {
            let mut connection = Conn::open(proxy.far).await.unwrap();
            connection.send(&requests[0].as_http1()).await.unwrap();
            connection.more().await.unwrap();
            // A pipelined request, which a closed socket would answer with a reset.
            connection.send(GET.as_bytes()).await.unwrap();
            assert_eq!(connection.response().await.unwrap().summary(), "200 ", "{kind:?}");
        };
        let http2 = async { Client::http2().expect(proxy.far, &requests[1]).await };
        let drain = async {
            until("the app has both", || requests.iter().all(|request| app.record(request.id()).deliveries == 1)).await;
            proxy.terminate();
        };
        tokio::join!(http1, http2, drain);
        assert_eq!(proxy.exit_code().await, 0);
    }
}

#[tokio::test]
async fn a_sidecar_that_exits_while_it_is_listed_loses_no_post() {
    let Some(network) = SlowNetwork::enter(ms(100)) else { return };
    let app = App::start().await;
    let quickly = [(SETTLE, "300ms"), ("REVISION_TIMEOUT_SECONDS", "3")];
    let leaving = Proxy::start(Kind::Sidecar, &network, app.address, &quickly).await;
    let staying = Proxy::start(Kind::Sidecar, &network, app.address, &[]).await;
    let activator = Proxy::before(&network, &[leaving.far, staying.far]).await;
    let near = activator.near;
    Client::http1().expect(near, &Request::get(Fate::Keep)).await;
    let mut posts = JoinSet::new();
    let mut ticks = tokio::time::interval(ms(20));
    for tick in 0.. {
        ticks.tick().await;
        posts.spawn(async move {
            let post = Request::new("POST", 2000);
            (Client::http1().send(near, &post).await, post.id())
        });
        if tick == 25 {
            leaving.terminate();
        }
        if !leaving.is_running() {
            break;
        }
    }
    for (outcome, id) in posts.join_all().await {
        assert_eq!((outcome, app.record(id).deliveries), (Outcome::Served, 1));
    }
}
