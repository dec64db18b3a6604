//! The ingress's timeouts for connections without a request.

use super::app::{App, Fate};
use super::client::{GENERAL, Request};
use super::ms;
use super::proxy::{Kind, Proxy};
use tests::support::latency::SlowNetwork;
use tests::support::wire::h1::{self, Conn};
use tokio::time::timeout;

#[tokio::test]
async fn responses_advertise_the_idle_timeout() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    let app = App::start().await;
    for (setting, advertised) in [("", "timeout=75"), ("620s", "timeout=620"), ("0", "")] {
        let proxy =
            Proxy::start(Kind::Ingress, &network, app.address, &[("ZEROSCALE_INGRESS_IDLE_TIMEOUT", setting)]).await;
        for (header, expected) in [(GENERAL, advertised), ("", advertised), ("connection: close\r\n", "")] {
            let response =
                h1::fetch(proxy.near, &Request::get(Fate::Keep).with_header(header).as_http1()).await.unwrap();
            assert_eq!(response.field("keep-alive"), expected, "{setting} {header}");
            assert_eq!(response.field("connection") == "keep-alive", !expected.is_empty(), "{setting} {header}");
        }
    }
}

#[tokio::test]
async fn the_header_timeout_of_an_unused_connection_starts_with_its_first_byte() {
    let Some(network) = SlowNetwork::enter(ms(2)) else { return };
    let app = App::start().await;
    let variables = [("ZEROSCALE_INGRESS_HEADER_TIMEOUT", "300ms"), ("ZEROSCALE_PROXY_PROTOCOL_FROM", "10.0.0.0/8")];
    let proxy = Proxy::start(Kind::Ingress, &network, app.address, &variables).await;
    for (address, preamble) in [(proxy.near, ""), (proxy.far, "PROXY TCP4 192.0.2.1 192.0.2.2 1 80\r\n")] {
        let mut unused = Conn::open(address).await.unwrap();
        assert!(timeout(ms(1000), unused.more()).await.is_err(), "it stays open");
        unused.send(&[preamble.as_bytes(), &Request::new("POST", 5).as_http1()].concat()).await.unwrap();
        assert_eq!(unused.response().await.unwrap().status, 200);
    }
}
