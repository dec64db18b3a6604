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

/// When a client that has waited long leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Departure {
    FromTheQueue,
    BeforeTheResponse,
    DuringTheResponse,
    /// With a chunked request.
    DuringAGeneralResponse,
    AfterTheResponse,
}

use Departure::*;

/// A response that does not fit into the sockets' buffers.
const LARGE: &str = "/bytes/50000000";

/// Lets `count` clients wait for 4 s, and then leave in turn. Returns which request gets the next slot: one that has
/// waited as long as they, or a new one.
async fn next_after(count: usize, departure: Departure, entry: Entry, compat: Compat) -> String {
    let (app, front, _first) = busy(entry, compat).await;
    let mut leaving = Vec::new();
    for number in 0..count {
        // Each is another client, so that all stay in the light lane.
        let client = format!("x-forwarded-for: 192.0.2.{number}\r\n");
        leaving.push(match departure {
            DuringTheResponse => front.request(LARGE, &client).await,
            DuringAGeneralResponse => front.request(LARGE, &(client + "transfer-encoding: chunked\r\n\r\n0\r\n")).await,
            _ => front.request("/", &client).await,
        });
    }
    let _old = front.request("/old", "").await;
    sleep(Duration::from_secs(4)).await;
    let _new = front.request("/new", "").await;
    if departure == FromTheQueue {
        leaving.clear();
        front.settle().await;
    }
    let mut next = served(&app, 1).await;
    for mut client in leaving {
        let received = app.received();
        if departure == BeforeTheResponse {
            drop(client);
            front.settle().await;
            app.release();
        } else {
            app.release();
            read_head(&mut client).await;
            drop(client);
        }
        until("the next request", || app.received() > received).await;
        next = served(&app, 0).await;
    }
    next
}

#[tokio::test(start_paused = true)]
async fn after_five_wasted_slots_and_no_sooner_a_request_whose_client_is_about_to_give_up_goes_last() {
    pace_clock();
    let cases = [
        (5, BeforeTheResponse, Compat::Better, "new"),
        (5, DuringTheResponse, Compat::Better, "new"),
        (5, DuringAGeneralResponse, Compat::Better, "new"),
        (4, BeforeTheResponse, Compat::Better, "old"),
        (5, FromTheQueue, Compat::Better, "old"),
        (5, AfterTheResponse, Compat::Better, "old"),
        (5, DuringTheResponse, Compat::Strict, "old"),
    ];
    let case = async |entry, (count, departure, compat, expected)| {
        let next = next_after(count, departure, entry, compat).await;
        assert_eq!(next, expected, "{entry:?}, {count} times {departure:?}, {compat:?}");
    };
    join_all(ENTRIES.into_iter().flat_map(|entry| cases.map(|it| case(entry, it)))).await;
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
async fn a_client_with_one_request_overtakes_a_client_that_keeps_sending_whose_own_order_stays() {
    for ((entry, compat), is_proxied) in modes().flat_map(|mode| [(mode, false), (mode, true)]) {
        let (app, front, _first) = busy(entry, compat).await;
        let mut clients = Vec::new();
        for number in 1..=8 {
            clients.push(request_as(&front, 1, is_proxied, &format!("/{number}")).await);
        }
        clients.push(request_as(&front, 2, is_proxied, "/light").await);
        clients.push(request_as(&front, 1, is_proxied, "/9").await);
        let expected = if compat == Compat::Better { "1 2 3 4 5 light 6 7 8 9" } else { "1 2 3 4 5 6 7 8 light 9" };
        assert_eq!(served(&app, 10).await, expected, "{entry:?}, proxied: {is_proxied}");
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
    assert_eq!(served(&app, 10).await, "1 2 3 4 5 6 7 8 9 light");
}
