//! The order in which waiting requests reach the app.

use super::*;
use futures::future::join_all;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpSocket;
use tokio::time::sleep;

/// A gated app with one slot, which a request occupies.
async fn busy(entry: Entry, compat: Compat) -> (App, Front, TcpStream) {
    let app = App::gated().await;
    let front = Front::start(entry, app.address, 1, compat).await;
    let first = front.request("/first", "").await;
    until("the slot is taken", || app.in_flight() == 1).await;
    app.take_heads();
    (app, front, first)
}

/// Lets `count` more requests through, and returns their paths without the slash.
async fn served(app: &App, count: usize) -> String {
    for received in (app.received()..).take(count) {
        app.release();
        until("the next request", || app.received() > received).await;
    }
    Vec::from_iter(app.take_heads().iter().map(|head| &head.split(' ').nth(1).unwrap()[1..])).join(" ")
}

fn modes() -> impl Iterator<Item = (Entry, Compat)> {
    ENTRIES.into_iter().flat_map(|entry| [(entry, Compat::Better), (entry, Compat::Strict)])
}

#[tokio::test(start_paused = true)]
async fn after_a_departure_the_newest_goes_first_unless_the_oldest_has_proven_patient() {
    pace_clock();
    let case = async |(entry, compat)| {
        let (app, front, _first) = busy(entry, compat).await;
        let _patient = front.request("/patient", "").await;
        sleep(Duration::from_secs(3)).await;
        let impatient = front.request("/impatient", "").await;
        sleep(Duration::from_secs(4)).await;
        drop(impatient);
        let _older = front.request("/older", "").await;
        let _newer = front.request("/newer", "").await;
        let expected = if compat == Compat::Better { "patient newer older" } else { "patient older newer" };
        assert_eq!(served(&app, 3).await, expected, "{entry:?}");
    };
    join_all(modes().map(case)).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_leaves_after_it_got_its_slot_is_a_departure_but_one_that_leaves_a_response_is_not() {
    pace_clock();
    let case = async |entry, path, expected| {
        let (app, front, _first) = busy(entry, Compat::Better).await;
        let mut leaving = front.request(path, "").await;
        sleep(Duration::from_secs(4)).await;
        served(&app, 1).await;
        let _older = front.request("/older", "").await;
        if path != "/" {
            app.release();
            read_head(&mut leaving).await;
        }
        let _newer = front.request("/newer", "").await;
        drop(leaving);
        front.settle().await;
        if path != "/" {
            until("the slot is passed on", || app.received() == 3).await;
        }
        assert!(served(&app, 1).await.starts_with(expected), "{entry:?}, {path}");
    };
    let cases = [("/", "newer"), ("/bytes/50000000", "older")];
    join_all(ENTRIES.into_iter().flat_map(|entry| cases.map(|(path, expected)| case(entry, path, expected)))).await;
}

#[tokio::test(start_paused = true)]
async fn a_wait_limit_is_no_departure() {
    pace_clock();
    let app = App::gated().await;
    let sidecar = TestSidecar::start(app.address, 1).await;
    let activator = TestActivator::with(1, |config| config.wait_max = Duration::from_secs(4)).await;
    activator.ready(&[("pod", sidecar.address)]).await;
    let _first = send(activator.address, GET).await;
    until("the slot is taken", || app.take_heads().len() == 1).await;
    assert!(get(activator.address, "/", "").await.contains("wait_timeout"));
    let mut clients = Vec::new();
    for path in ["older", "newer"] {
        clients.push(send(activator.address, &format!("GET /{path} HTTP/1.1\r\nhost: a\r\n\r\n")).await);
        until("it waits", || activator.held() == clients.len()).await;
    }
    assert_eq!(served(&app, 2).await, "older newer");
}

/// Sends a request as client `number`, from an address of its own or through a trusted proxy.
async fn request_as(front: &Front, number: u8, is_proxied: bool, path: &str) -> TcpStream {
    if is_proxied {
        return front.request(path, &format!("x-forwarded-for: 192.0.2.{number}\r\n")).await;
    }
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 16, number], 0).into()).unwrap();
    let mut client = socket.connect(front.address).await.unwrap();
    client.write_all(format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n").as_bytes()).await.unwrap();
    front.settle().await;
    client
}

#[tokio::test]
async fn a_client_with_one_request_overtakes_a_client_with_many_whose_own_order_stays() {
    for ((entry, compat), is_proxied) in modes().flat_map(|mode| [(mode, false), (mode, true)]) {
        let (app, front, _first) = busy(entry, compat).await;
        let mut clients = Vec::new();
        for number in 1..=8 {
            clients.push(request_as(&front, 1, is_proxied, &format!("/{number}")).await);
        }
        clients.push(request_as(&front, 2, is_proxied, "/light").await);
        let expected = if compat == Compat::Better { "1 2 3 4 5 light 6 7 8" } else { "1 2 3 4 5 6 7 8 light" };
        assert_eq!(served(&app, 9).await, expected, "{entry:?}, proxied: {is_proxied}");
    }
}

#[tokio::test]
async fn a_client_that_fills_the_sidecars_queue_loses_its_newest_place_to_another() {
    let (app, front, _first) = busy(Entry::Sidecar, Compat::Better).await;
    let mut heavy = Vec::new();
    for number in 1..=11 {
        heavy.push(request_as(&front, 1, false, &format!("/{number}")).await);
    }
    let _light = request_as(&front, 2, false, "/light").await;
    for refused in &mut heavy[9..] {
        assert!(read_head(refused).await.contains("queue_full"));
    }
    assert_eq!(served(&app, 10).await, "1 2 3 4 5 light 6 7 8 9");
}
