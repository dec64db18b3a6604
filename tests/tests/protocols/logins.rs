//! Logins that belong to a connection, as those of NTLM and Negotiate do.

use crate::support::Proxies;
use http_proxy::client::AppProtocol;
use model::compat::Compat;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tests::support::wire::dual::{self, Reply};
use tests::support::wire::{h1, h2c};
use tests::support::*;

/// Responds with the first credentials that its connection has carried. `logins` counts such connections.
async fn app(logins: Arc<Counter>) -> SocketAddr {
    listen(move |socket| {
        let logins = logins.clone();
        let login = Arc::new(OnceLock::new());
        dual::serve(socket, move |call| {
            if let Some(credentials) = call.fields.get("authorization") {
                login.get_or_init(|| (credentials.as_bytes().to_vec(), logins.enter()));
            }
            std::future::ready(Reply::ok(login.get().map_or(b"nobody".to_vec(), |(user, _)| user.clone())))
        })
    })
    .await
}

async fn user(client: &mut h1::Conn, credentials: Option<&str>) -> String {
    let header = credentials.map(|value| format!("Authorization: {value}\r\n")).unwrap_or_default();
    client.send(format!("GET / HTTP/1.1\r\nhost: a\r\n{header}\r\n").as_bytes()).await.unwrap();
    String::from_utf8(client.response().await.unwrap().body).unwrap()
}

#[tokio::test]
async fn a_login_stays_with_its_client_and_ends_with_it() {
    for compat in [Compat::Better, Compat::Strict] {
        for protocol in [AppProtocol::Auto, AppProtocol::H2c] {
            let logins = Arc::new(Counter::default());
            let proxies = Proxies::with(app(logins.clone()).await, |config| {
                config.compat = compat;
                config.app_protocol = protocol;
            });
            let proxies = proxies.await;
            for entry in proxies.entries() {
                let mut stranger = h1::Conn::open(entry).await.unwrap();
                let mut clients = Vec::new();
                for credentials in ["NTLM a", "negotiate b"] {
                    let mut client = h1::Conn::open(entry).await.unwrap();
                    assert_eq!(user(&mut client, None).await, "nobody");
                    assert_eq!(user(&mut client, Some(credentials)).await, credentials);
                    clients.push((client, credentials));
                }
                for (mut client, credentials) in clients {
                    assert_eq!(user(&mut stranger, None).await, "nobody");
                    assert_eq!(user(&mut client, None).await, credentials);
                }
                until("the logins' connections close", || logins.in_flight() == 0).await;
            }
        }
    }
}

#[tokio::test]
async fn an_anonymous_stream_inherits_no_login_from_its_http2_connection() {
    let proxies = Proxies::start(app(Arc::default()).await).await;
    for entry in proxies.entries() {
        for credentials in ["NTLM a", "NTLM b"] {
            let client = h2c::Client::open(entry).await.unwrap();
            let mut login = h2c::request("GET", "/");
            login.headers_mut().insert("authorization", credentials.parse().unwrap());
            assert_eq!(client.fetch(login).await.unwrap().body, credentials.as_bytes());
            assert_eq!(client.fetch(h2c::request("GET", "/")).await.unwrap().body, b"nobody");
        }
    }
}

#[tokio::test]
async fn a_login_stays_at_one_of_several_pods() {
    let first = TestSidecar::start(app(Arc::default()).await, 0).await;
    let second = TestSidecar::start(app(Arc::default()).await, 0).await;
    let activator = TestActivator::start(0).await;
    activator.ready(&[("a", first.address), ("b", second.address)]).await;
    let mut client = h1::Conn::open(activator.address).await.unwrap();
    user(&mut client, Some("NTLM a")).await;
    for _ in 0..20 {
        assert_eq!(user(&mut client, None).await, "NTLM a");
    }
}

#[tokio::test]
async fn a_post_after_a_pause_keeps_the_login() {
    let proxies = Proxies::start(app(Arc::default()).await).await;
    for entry in proxies.entries() {
        let mut client = h1::Conn::open(entry).await.unwrap();
        user(&mut client, Some("NTLM a")).await;
        // Any other client's POST would now get a new connection.
        tokio::time::sleep(Duration::from_millis(1200)).await;
        client.send(b"POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\nx").await.unwrap();
        assert_eq!(client.response().await.unwrap().body, b"NTLM a");
    }
}

#[tokio::test]
async fn a_login_waits_for_its_full_pod_and_the_anonymous_streams_beside_it_do_not() {
    let [(first_app, first), (second_app, second)] = [TestSidecar::gated(1).await, TestSidecar::gated(1).await];
    let activator = TestActivator::start(1).await;
    activator.ready(&[("a", first.address)]).await;
    let mut http1 = h1::Conn::open(activator.address).await.unwrap();
    let http2 = h2c::Client::open(activator.address).await.unwrap();
    let stream = async |credentials: Option<&str>| {
        let mut request = h2c::request("GET", "/");
        request.headers_mut().extend(credentials.map(|value| (http::header::AUTHORIZATION, value.parse().unwrap())));
        assert_eq!(http2.clone().fetch(request).await.unwrap().status, 200);
    };
    let serve = async |number: usize| {
        until("the request is at the app", || first_app.received() == number).await;
        first_app.release();
    };
    tokio::join!(user(&mut http1, Some("NTLM one")), serve(1));
    tokio::join!(stream(Some("Negotiate one")), serve(2));

    let _filler = send(activator.address, GET).await;
    until("the first pod is full", || first_app.received() == 3).await;
    activator.ready(&[("a", first.address), ("b", second.address)]).await;
    second_app.release();
    let others = async {
        until("both logins wait", || activator.held() == 2).await;
        stream(None).await;
        for number in 3..=5 {
            serve(number).await;
        }
    };
    tokio::join!(user(&mut http1, Some("NTLM two")), stream(Some("Negotiate two")), others);
    assert_eq!((first_app.received(), second_app.received()), (5, 1));
}
