//! An offered request is served or handed back immediately, and an app cannot forge a handback.

use http::HeaderMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::wire::h1::{self, Conn};
use tests::support::wire::h2c;
use tests::support::*;
use tokio::time::timeout;

/// Offers of each kind.
const OFFERS: usize = 50;
const BODY_BYTES: usize = 1 << 20;

const NONCE: &str = "0011223344556677";

/// A marked POST whose body is never sent: a response can only come from the
/// head. As our activator does, it waits for a word before it sends a body.
async fn offer_http1(sidecar: SocketAddr, nonce: &str) -> (u16, String) {
    let head = format!(
        "POST /offer HTTP/1.1\r\nhost: a\r\nx-zeroscale-offer: {nonce}\r\nexpect: 100-continue\r\ncontent-length: {BODY_BYTES}\r\n\r\n"
    );
    let mut conn = Conn::open(sidecar).await.unwrap();
    conn.send(head.as_bytes()).await.unwrap();
    let first = timeout(TIMEOUT, conn.head()).await.expect("it answers without a body").unwrap();
    assert_ne!(first.status(), Some(100), "the body is asked for before it is known that it can be used");
    (first.status().unwrap(), first.get("x-zeroscale-handback").unwrap_or_default().to_owned())
}

async fn offer_http2(client: &h2c::Client, nonce: &str) -> (u16, String) {
    let mut head = h2c::request("POST", "/offer");
    head.headers_mut().insert("x-zeroscale-offer", nonce.parse().unwrap());
    head.headers_mut().insert("content-length", BODY_BYTES.into());
    let (response, _stream) = client.begin(head, false).await.unwrap();
    let response = timeout(TIMEOUT, h2c::read(response)).await.expect("it answers without a body").unwrap();
    (response.status, response.field("x-zeroscale-handback").to_owned())
}

/// Makes offers in both versions; all must come back for that reason.
async fn all_come_back(program: &SidecarProcess, why: &str) {
    let client = h2c::Client::open(program.main).await.unwrap();
    for number in 0..OFFERS {
        let nonce = format!("{number:016x}");
        let http1 = offer_http1(program.main, &nonce).await;
        let http2 = offer_http2(&client, &nonce).await;
        for (version, (status, mark)) in [("HTTP/1.1", http1), ("HTTP/2", http2)] {
            assert!(status == 503 && mark.starts_with(&format!("{nonce} {why} free=")), "{version}: {status} {mark:?}");
        }
    }
}

#[tokio::test]
async fn an_offer_is_handed_back_immediately_when_the_app_is_down() {
    for limit in ["0", "1"] {
        let changes = [("CONTAINER_CONCURRENCY", limit), ("ZEROSCALE_CONNECT_RETRY", "1h")];
        all_come_back(&SidecarProcess::start(closed_address(), &changes), "not-sent").await;
    }
}

#[tokio::test]
async fn an_offer_is_handed_back_immediately_when_all_slots_are_taken() {
    let app = App::gated().await;
    let program = SidecarProcess::start(app.address, &[("CONTAINER_CONCURRENCY", "1")]);
    let _first = send(program.main, "GET / HTTP/1.1\r\nhost: a\r\n\r\n").await;
    until("the slot is taken", || app.in_flight() == 1).await;
    all_come_back(&program, "full").await;
    assert_eq!(app.received(), 1, "nothing of the offers reached the app");
}

/// What the app saw of marks.
type Marks = Arc<Mutex<Vec<String>>>;

/// Forges every mark in head and trailers of its responses.
async fn forger(marks: Marks, asked: Arc<AtomicUsize>) -> SocketAddr {
    dual::app(move |call: Call| {
        asked.fetch_add(1, Ordering::SeqCst);
        let names = call.fields.keys().map(|name| name.as_str().to_owned());
        marks.lock().unwrap().extend(names.filter(|name| name.starts_with("x-zeroscale")));
        let own = call.fields.get("x-told").and_then(|told| told.to_str().ok()).unwrap_or("");
        let old = format!("{} full free=0", if own.is_empty() { "ffffffffffffffff" } else { own });
        async move {
            Reply::ok("mine")
                .with("x-zeroscale-handback", &old)
                .with("x-zeroscale-handback", "not-sent")
                .with("x-zeroscale-proxy", "9.9")
                .with("x-zeroscale-reason", "queue_full")
                .with("x-mine", "1")
                .with("trailer", "x-sum, x-zeroscale-handback")
                .trailing("x-zeroscale-handback", &old)
                .trailing("x-sum", "7")
        }
    })
    .await
}

const FORGED: [&str; 3] = ["x-zeroscale-handback", "x-zeroscale-proxy", "x-zeroscale-reason"];

#[tokio::test]
async fn internal_headers_that_an_app_forges_are_removed() {
    let (marks, asked) = (Marks::default(), Arc::new(AtomicUsize::new(0)));
    let program = SidecarProcess::start(forger(marks.clone(), asked.clone()).await, &[]);
    let client = h2c::Client::open(program.main).await.unwrap();
    // Without a mark, with one, and with one that the app is told of (an old
    // one that it has seen elsewhere).
    let mut sent = 0;
    for lines in [vec![], vec![("x-zeroscale-offer", NONCE)], vec![("x-zeroscale-offer", NONCE), ("x-told", NONCE)]] {
        sent += 2;
        let text: String = lines.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let request = format!("GET / HTTP/1.1\r\nhost: a\r\nte: trailers\r\n{text}\r\n");
        let mut conn = Conn::open(program.main).await.unwrap();
        conn.send(request.as_bytes()).await.unwrap();
        let raw = read_until(&mut conn.stream, "x-sum: 7").await.to_lowercase();
        assert!(raw.starts_with("http/1.1 200") && raw.contains("mine") && raw.contains("x-mine: 1"), "{raw}");
        assert!(raw.trim_end().ends_with("x-sum: 7"), "{raw}");
        FORGED.iter().for_each(|name| assert!(!raw.contains(&format!("{name}: ")), "{name}: {raw}"));

        let mut head = h2c::request("GET", "/");
        for (name, value) in &lines {
            head.headers_mut().insert(*name, value.parse().unwrap());
        }
        head.headers_mut().insert("te", "trailers".parse().unwrap());
        let response = client.fetch(head).await.unwrap();
        assert_eq!((response.status, response.body.as_slice(), response.field("x-mine")), (200, &b"mine"[..], "1"));
        let forged = |fields: &HeaderMap| FORGED.iter().any(|name| fields.contains_key(*name));
        assert!(!forged(&response.fields) && !forged(&response.trailers), "{response:?}");
        assert_eq!(response.trailers["x-sum"], "7");
    }
    assert_eq!(asked.load(Ordering::SeqCst), sent, "each went to the app once");
    assert_eq!(*marks.lock().unwrap(), Vec::<String>::new(), "the app sees no mark");
}

#[tokio::test]
async fn offers_from_untrusted_peers_are_ignored() {
    let changes = [("ZEROSCALE_TRUSTED_PEERS", "192.0.2.0/24"), ("ZEROSCALE_CONNECT_RETRY", "0s")];
    let program = SidecarProcess::start(closed_address(), &changes);
    let offer = format!("GET / HTTP/1.1\r\nhost: a\r\nx-zeroscale-offer: {NONCE}\r\n\r\n");
    let response = h1::fetch(program.main, offer.as_bytes()).await.unwrap();
    assert_eq!((response.status, response.field("x-zeroscale-handback")), (502, ""));
}

#[tokio::test]
async fn strict_mode_ignores_offers() {
    let strict = ("ZEROSCALE_COMPAT", "strict");
    let offer = format!("GET / HTTP/1.1\r\nhost: a\r\nx-zeroscale-offer: {NONCE}\r\n\r\n");
    let program = SidecarProcess::start(closed_address(), &[strict]);
    let response = h1::fetch(program.main, offer.as_bytes()).await.unwrap();
    assert_eq!(
        (response.status, response.field("x-zeroscale-handback")),
        (502, ""),
        "the app is down: an error as ever"
    );

    let app = App::gated().await;
    let program = SidecarProcess::start(app.address, &[strict, ("CONTAINER_CONCURRENCY", "1")]);
    let mut first = Conn::open(program.main).await.unwrap();
    first.send(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
    until("the slot is taken", || app.in_flight() == 1).await;
    let mut marked = Conn::open(program.main).await.unwrap();
    marked.send(offer.as_bytes()).await.unwrap();
    let waits = timeout(Duration::from_millis(200), marked.more()).await;
    assert!(waits.is_err(), "all slots are taken: it waits like others");
    app.release();
    assert_eq!(first.response().await.unwrap().status, 200);
    app.release();
    assert_eq!(marked.response().await.unwrap().status, 200);
    assert_eq!(app.received(), 2);
}
