//! The retry rule, for an app that closes a connection under a request.

use super::app::{App, Fate};
use super::client::{Client, GENERAL, Outcome, Request};
use super::ms;
use super::proxy::{KINDS, Kind, Proxy};
use std::net::Ipv4Addr;
use tests::support::latency::SlowNetwork;
use tests::support::*;
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

const STRICT: (&str, &str) = ("ZEROSCALE_COMPAT", "strict");
const KEY: &str = "idempotency-key: 1\r\n";

fn reset() -> Outcome {
    Outcome::Failed("502 reset_before_answer".to_owned())
}

/// Sends a POST that crosses the app's close or half-close, and returns its outcome and deliveries. A busy machine may
/// delay it until the close has arrived, and it is then served on a new connection.
async fn post_across(
    fate: Fate,
    kind: Kind,
    network: &SlowNetwork,
    post: Request,
    variables: &Variables<'_>,
) -> (Outcome, usize) {
    let app = App::start().await;
    let proxy = Proxy::start(kind, network, network.far(app.address), variables).await;
    let mut client = Client::http1();
    client.expect(proxy.near, &Request::get(fate)).await;
    let outcome = client.send(proxy.near, &post).await;
    let record = app.record(post.id());
    assert!(record.deliveries == 0 || record.body_bytes == post.body_bytes, "{record:?}");
    (outcome, record.deliveries)
}

#[tokio::test]
async fn a_post_that_crosses_a_half_close_runs_once() {
    let Some(network) = SlowNetwork::enter(ms(200)) else { return };
    for kind in [Kind::Ingress, Kind::Sidecar] {
        for (header, variables) in [("", &[][..]), (GENERAL, &[]), ("", &[STRICT])] {
            let post = Request::new("POST", 20).with_header(header);
            let seen = post_across(Fate::HalfClose(ms(150)), kind, &network, post, variables).await;
            assert!([(reset(), 1), (Outcome::Served, 1)].contains(&seen), "{kind:?} {header} {variables:?}: {seen:?}");
        }
    }
}

#[tokio::test]
async fn a_post_that_crosses_a_close_is_retried_whatever_its_size() {
    let Some(network) = SlowNetwork::enter(ms(200)) else { return };
    for kind in [Kind::Ingress, Kind::Sidecar] {
        for (bytes, header) in [(5, ""), (2000, ""), (2000, GENERAL), (60_000, "")] {
            let post = Request::new("POST", bytes).with_header(header);
            let seen = post_across(Fate::Close(ms(60)), kind, &network, post, &[]).await;
            assert_eq!(seen, (Outcome::Served, 1), "{kind:?}, {bytes} bytes {header}");
        }
    }
}

/// Leaves this many connections in the proxy's pool.
async fn fill_pool(proxy: &Proxy, connections: usize) {
    let near = proxy.near;
    let slow = move |_| async move { Client::http1().expect(near, &Request::get(Fate::Keep).with_work(ms(200))).await };
    JoinSet::from_iter((0..connections).map(slow)).join_all().await;
}

#[tokio::test]
async fn a_dropped_request_is_repeated_once_on_a_new_connection_and_only_if_it_is_idempotent() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    for kind in KINDS {
        let app = App::start().await;
        let proxy = Proxy::start(kind, &network, app.address, &[]).await;
        for (method, bytes, header, deliveries) in [
            ("DELETE", 0, "", 2),
            ("DELETE", 0, GENERAL, 2),
            ("PUT", 2000, "", 2),
            ("PUT", 200_000, "", 2),
            ("PUT", 300_000, "", 1),
            ("POST", 0, KEY, 2),
            ("POST", 5, KEY, 1),
            ("POST", 0, "", 1),
            ("PATCH", 5, GENERAL, 1),
        ] {
            fill_pool(&proxy, 5).await;
            let request = Request::new(method, bytes).with_header(header).with_fate(Fate::Drop);
            assert_eq!(Client::http1().send(proxy.near, &request).await, reset(), "{kind:?} {request:?}");
            let record = app.record(request.id());
            assert_eq!((record.deliveries, record.body_bytes), (deliveries, bytes), "{kind:?} {request:?}");
            assert!(deliveries == 1 || record.earlier_requests == 0, "{kind:?} {request:?}");
        }
    }
}

#[tokio::test]
async fn strict_mode_repeats_what_knative_does_but_only_once() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    let app = App::start().await;
    let proxy = Proxy::start(Kind::Sidecar, &network, app.address, &[STRICT]).await;
    for (method, bytes, header, deliveries) in
        [("GET", 0, "", 2), ("PUT", 5, "", 1), ("POST", 0, "", 1), ("POST", 0, KEY, 2)]
    {
        fill_pool(&proxy, 5).await;
        let request = Request::new(method, bytes).with_header(header).with_fate(Fate::Drop);
        assert_ne!(Client::http1().send(proxy.near, &request).await, Outcome::Served);
        assert_eq!(app.record(request.id()).deliveries, deliveries, "{request:?}");
    }
}

#[tokio::test]
async fn a_put_that_meets_a_recycled_worker_is_served() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    for kind in KINDS {
        for mut client in [Client::http1(), Client::http2()] {
            let app = App::start().await;
            let proxy = Proxy::start(kind, &network, app.address, &[]).await;
            client.expect(proxy.near, &Request::get(Fate::Close(ms(300)))).await;
            client.expect(proxy.near, &Request::new("PUT", 2000)).await;
        }
    }
}

#[tokio::test]
async fn after_a_reset_posts_use_new_connections_and_other_requests_do_not() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    for kind in KINDS {
        let app = App::start().await;
        let proxy = Proxy::start(kind, &network, app.address, &[]).await;
        let mut client = Client::http1();
        let recycles = Fate::Reset(ms(1000));
        client.expect(proxy.near, &Request::get(recycles)).await;
        client.expect(proxy.near, &Request::get(Fate::Keep)).await;
        for _ in 0..5 {
            client.expect(proxy.near, &Request::new("POST", 5).with_fate(recycles)).await;
        }
        client.expect(proxy.near, &Request::new("POST", 5)).await;
        let get = Request::get(Fate::Keep);
        client.expect(proxy.near, &get).await;
        assert_eq!(app.record(get.id()).earlier_requests, 1, "{kind:?}");
    }
}

#[tokio::test]
async fn a_slow_response_is_not_taken_for_idle_time() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    for header in ["", GENERAL] {
        let app = App::start().await;
        let proxy = Proxy::start(Kind::Ingress, &network, app.address, &[]).await;
        let mut client = Client::http1();
        client.expect(proxy.near, &Request::get(Fate::Keep)).await;
        client.expect(proxy.near, &Request::get(Fate::Keep).with_header(header).with_work(ms(2000))).await;
        // The idle time, which no connection has survived before.
        sleep(ms(600)).await;
        let post = Request::new("POST", 5);
        client.expect(proxy.near, &post).await;
        assert_eq!(app.record(post.id()).earlier_requests, 0, "{header}");
    }
}

#[tokio::test]
async fn a_full_listen_backlog_holds_requests_beyond_the_connect_timeout() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::UNSPECIFIED, 0).into()).unwrap();
    let listener = socket.listen(1).unwrap();
    let near = (Ipv4Addr::LOCALHOST, listener.local_addr().unwrap().port()).into();
    let _backlog = [TcpStream::connect(near).await.unwrap(), TcpStream::connect(near).await.unwrap()];
    let mut posts = JoinSet::new();
    for (kind, app) in [(Kind::Sidecar, near), (Kind::Ingress, near), (Kind::Ingress, network.far(near))] {
        let proxy = Proxy::start(kind, &network, app, &[]).await;
        posts.spawn(async move {
            let outcome = Client::http1().send(proxy.near, &Request::new("POST", 5)).await;
            drop(proxy);
            (kind, outcome)
        });
    }
    let stall = http_proxy::client::CONNECT_TIMEOUT + ms(1000);
    let early = tokio::time::timeout(stall, posts.join_next()).await;
    assert!(early.is_err(), "{early:?}");
    let _app = App::on(listener);
    for (kind, outcome) in posts.join_all().await {
        assert_eq!(outcome, Outcome::Served, "{kind:?}");
    }
}
