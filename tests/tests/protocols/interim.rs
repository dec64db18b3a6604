//! 1xx responses of an HTTP/1 app.

use crate::setup::{Setup, Way};
use crate::support::Proxies;
use http_proxy::client::AppProtocol;
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::wire::channel::WEB;
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::time::sleep;

/// Sends `interim` this many times with a pause after each, and then 200. The counter counts the 200s.
async fn app(interim: String, times: usize, pause: Duration) -> (SocketAddr, Counter) {
    let responses = Counter::default();
    let counter = responses.clone();
    let address = listen(move |socket| {
        let (interim, counter) = (interim.clone(), counter.clone());
        async move {
            let mut client = h1::Conn::over(socket);
            while let Some((head, _)) = client.request().await {
                for _ in 0..if head.start.contains("/work") { times } else { 0 } {
                    let _ = client.send(interim.as_bytes()).await;
                    if !pause.is_zero() {
                        sleep(pause).await;
                    }
                }
                let _ = client.send(OK).await;
                head.start.contains("/work").then(|| counter.enter());
            }
        }
    });
    (address.await, responses)
}

fn work() -> String {
    format!("GET /work HTTP/1.1\r\nhost: {WEB}\r\n\r\n")
}

async fn statuses(to: SocketAddr) -> [u16; 2] {
    let request = http::Request::get(format!("http://{WEB}/work")).body(()).unwrap();
    let in_http2 = h2c::Client::open(to).await.unwrap().fetch(request).await.unwrap().status;
    [h1::fetch(to, work().as_bytes()).await.unwrap().status, in_http2]
}

#[tokio::test]
async fn any_number_may_precede_the_response() {
    for interim in ["102 Processing", "103 Early Hints\r\ncontent-length: 7"] {
        let (app, _) = app(format!("HTTP/1.1 {interim}\r\n\r\n"), 300, Duration::ZERO).await;
        for way in [Way::Sidecar, Way::Pair, Way::Ingress] {
            assert_eq!(statuses(Setup::in_front_of(app, way, "http1").await.address).await, [200, 200], "{way:?}");
        }
    }
}

#[tokio::test]
async fn they_are_dropped_for_a_client_that_does_not_read() {
    let hints = format!("HTTP/1.1 103 Early Hints\r\nlink: {}\r\n\r\n", "a".repeat(8 << 10));
    let (app, responses) = app(hints, 8 << 10, Duration::ZERO).await;
    let setup = Setup::in_front_of(app, Way::Sidecar, "http1").await;
    let mut client = h1::Conn::open(setup.address).await.unwrap();
    client.send(work().as_bytes()).await.unwrap();
    until("the app has sent its 64 MiB", || responses.received() == 1).await;
    let mut bytes = 0;
    let last = loop {
        match client.head().await.unwrap() {
            hints if hints.status() == Some(103) => bytes += hints.len,
            last => break last.status(),
        }
    };
    assert!(last == Some(200) && bytes < 32 << 20, "{last:?} after {bytes} bytes");
}

#[tokio::test(start_paused = true)]
async fn they_count_as_progress() {
    pace_clock();
    for (times, pause, status) in [(6, 200, 200), (1, 2000, 504)] {
        let (app, _) = app("HTTP/1.1 102 Processing\r\n\r\n".into(), times, Duration::from_millis(pause)).await;
        let proxies = Proxies::with(app, |config| {
            config.app_protocol = AppProtocol::Http1;
            config.timeouts.idle = Some(Duration::from_millis(700));
        });
        let proxies = proxies.await;
        for entry in proxies.entries() {
            assert_eq!(statuses(entry).await, [status; 2]);
        }
    }
}
