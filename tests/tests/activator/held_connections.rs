//! Pipelining, uploads and disconnects on the connection of a queued request.

use bytes::Bytes;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tests::support::local::processes::resident_bytes;
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::wire::h1::Conn;
use tests::support::wire::h2c;
use tests::support::*;
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// An activator without pods, and the sidecar that may become one. The app
/// answers with what it was asked; `/gone/...` never ends unless its client does.
struct Zero {
    activator: IsolatedActivator,
    sidecar: SidecarProcess,
    /// Paths that the app has seen.
    seen: Arc<Mutex<Vec<String>>>,
}

impl Zero {
    async fn start() -> Zero {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let told = seen.clone();
        let handle = move |call: Call| {
            told.lock().unwrap().push(call.path.clone());
            async move {
                if call.path.starts_with("/gone/") {
                    std::future::pending::<()>().await;
                }
                Reply::ok(Bytes::from([call.path.as_bytes(), b" ", &call.body].concat()))
            }
        };
        let app = listen(move |stream| {
            let handle = handle.clone();
            let watched = TcpStream::from_std(stream.as_fd().try_clone_to_owned().unwrap().into()).unwrap();
            let input_ends = async move {
                while watched.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
                    sleep(Duration::from_millis(1)).await;
                }
            };
            async {
                tokio::select! {
                    () = dual::serve(stream, handle) => {}
                    () = input_ends => {}
                }
            }
        });
        let sidecar = SidecarProcess::start(app.await, &[("CONTAINER_CONCURRENCY", "1")]);
        Zero { activator: IsolatedActivator::start("--limit 1").unwrap(), sidecar, seen }
    }

    fn address(&self) -> SocketAddr {
        self.activator.address
    }

    async fn holds(&self, count: usize) {
        self.activator.until("so many are held", |load| load.held == count).await.unwrap();
    }

    async fn is_idle(&self) {
        self.activator.until("nothing is left", |load| load == Load::default()).await.unwrap();
    }

    fn wake(&self) {
        self.activator.pods(&[self.sidecar.main]).unwrap();
    }

    fn sleep(&self) {
        self.activator.pods(&[]).unwrap();
    }

    fn seen(&self) -> Vec<String> {
        std::mem::take(&mut self.seen.lock().unwrap())
    }
}

/// Requests of all kinds; each with what answers it.
fn request(number: usize) -> (Vec<u8>, String) {
    let path = format!("/{number}");
    let head = |method: &str, fields: &str| format!("{method} {path} HTTP/1.1\r\nhost: a\r\n{fields}\r\n");
    match number % 4 {
        0 => (head("GET", "").into_bytes(), format!("{path} ")),
        1 => ((head("POST", "content-length: 5\r\n") + "hello").into_bytes(), format!("{path} hello")),
        2 => (head("GET", "cookie: a\r\nx-own: b\r\n").into_bytes(), format!("{path} ")),
        _ => {
            let chunks = "5\r\nhello\r\n6\r\n world\r\n0\r\n\r\n";
            ((head("PUT", "transfer-encoding: chunked\r\n") + chunks).into_bytes(), format!("{path} hello world"))
        }
    }
}

async fn assert_response(conn: &mut Conn, with: &str) {
    let response = conn.response().await.unwrap_or_else(|error| panic!("{with}: {error}"));
    assert_eq!((response.status, String::from_utf8_lossy(&response.body).as_ref(), response.whole), (200, with, true));
}

#[tokio::test]
async fn requests_pipelined_behind_a_held_one_are_served_in_order() {
    let zero = Zero::start().await;
    for first in 0..4 {
        zero.sleep();
        let requests: Vec<_> = (first..first + 12).map(request).collect();
        let all: Vec<u8> = requests.iter().flat_map(|(request, _)| request.clone()).collect();
        // In one piece; with the cut within the held one, right behind it, and
        // within one that stands behind it.
        let length = requests[0].0.len();
        for cut in [all.len(), length - 1, length, length + 1, length + requests[1].0.len() + 7] {
            zero.sleep();
            let mut conn = Conn::open(zero.address()).await.unwrap();
            conn.send(&all[..cut]).await.unwrap();
            if cut >= length {
                zero.holds(1).await;
            }
            conn.send(&all[cut..]).await.unwrap();
            zero.holds(1).await;
            assert!(zero.seen().is_empty(), "nobody can have it");
            zero.wake();
            for (_, response) in &requests {
                assert_response(&mut conn, response).await;
            }
            let seen = zero.seen();
            assert_eq!(seen, (first..first + 12).map(|number| format!("/{number}")).collect::<Vec<_>>(), "{cut}");
        }
    }
    zero.is_idle().await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn pipelined_input_behind_a_held_request_is_bounded_and_not_lost() {
    const REQUESTS: usize = 4000;
    let zero = Zero::start().await;
    // What is made at the first request is no part of it.
    zero.wake();
    assert_served(zero.address(), "/warm").await;
    zero.sleep();
    let before = resident_bytes(zero.activator.pid()).unwrap();
    let (mut conn, mut writer) = Conn::open(zero.address()).await.unwrap().with_writer().unwrap();
    let (told, written) = watch::channel(0);
    let writing = tokio::spawn(async move {
        for number in 0..REQUESTS {
            let pad = "y".repeat(8 * KIB);
            let request = format!("GET /{number} HTTP/1.1\r\nhost: a\r\nx-pad: {pad}\r\n\r\n");
            writer.write_all(request.as_bytes()).await.unwrap();
            told.send_replace(number);
        }
        writer
    });
    zero.holds(1).await;
    // Until nothing moves any more: what the kernel keeps is full then.
    let mut before_that = usize::MAX;
    while before_that != *written.borrow() {
        before_that = *written.borrow();
        sleep(Duration::from_millis(300)).await;
    }
    assert!(before_that < REQUESTS - 1, "all of it was taken");
    let grown = resident_bytes(zero.activator.pid()).unwrap().saturating_sub(before);
    println!("{before_that} requests of 8 KiB are on their way, {} KiB of them in the activator", grown / KIB as u64);
    assert!(grown < MIB as u64, "{} KiB", grown / KIB as u64);
    zero.wake();
    for number in 0..REQUESTS {
        assert_response(&mut conn, &format!("/{number} ")).await;
    }
    writing.await.unwrap();
    assert_eq!(zero.seen().len(), 1 + REQUESTS, "each is served once");
}

async fn assert_served(address: SocketAddr, path: &str) {
    let mut conn = Conn::open(address).await.unwrap();
    conn.send(format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n").as_bytes()).await.unwrap();
    assert_response(&mut conn, &format!("{path} ")).await;
}

#[tokio::test]
async fn a_connection_is_held_as_often_as_its_service_sleeps() {
    let zero = Zero::start().await;
    let mut conn = Conn::open(zero.address()).await.unwrap();
    for number in 0..24 {
        let (request, response) = request(number);
        conn.send(&request).await.unwrap();
        zero.holds(1).await;
        zero.wake();
        assert_response(&mut conn, &response).await;
        // Each other time one that is not held comes between.
        if number % 2 == 1 {
            let (request, response) = self::request(number / 2);
            conn.send(&request).await.unwrap();
            assert_response(&mut conn, &response).await;
        }
        zero.is_idle().await;
        zero.sleep();
    }
    assert_eq!(zero.seen().len(), 24 + 12);
    // And over HTTP/2: with those that are held, and among them one that is given up.
    let client = h2c::Client::open(zero.address()).await.unwrap();
    for round in 0..6 {
        let paths: Vec<_> = (0..5).map(|number| format!("/{round}-{number}")).collect();
        let mut begun = Vec::new();
        for path in &paths {
            begun.push(client.begin(h2c::request("GET", path), true).await.unwrap().0);
        }
        zero.holds(5).await;
        drop(begun.remove(2));
        zero.holds(4).await;
        zero.wake();
        for (response, path) in begun.into_iter().zip(paths.iter().filter(|path| !path.ends_with("-2"))) {
            let response = h2c::read(response).await.unwrap();
            assert_eq!((response.status, String::from_utf8(response.body).unwrap()), (200, format!("{path} ")));
        }
        zero.is_idle().await;
        zero.sleep();
        assert_eq!(zero.seen().len(), 4, "the one that was given up is not served");
    }
}

#[tokio::test]
async fn a_slot_passes_to_the_next_request_whenever_a_client_disconnects() {
    let zero = Zero::start().await;
    let mut leavers = 0;
    let began = Instant::now();
    for round in 0..40 {
        // The rounds share one guard, because a slot that is not passed on still frees after half a minute.
        assert!(began.elapsed() < TIMEOUT, "round {round}");
        zero.sleep();
        let path = format!("/gone/{round}");
        let head = format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n");
        let gone = match round % 2 {
            0 => {
                let mut conn = Conn::open(zero.address()).await.unwrap();
                conn.send(head.as_bytes()).await.unwrap();
                Leaver::Http1(conn)
            }
            _ => {
                let client = h2c::Client::open(zero.address()).await.unwrap();
                let response = client.begin(h2c::request("GET", &path), true).await.unwrap().0;
                Leaver::Http2(client, response)
            }
        };
        zero.holds(1).await;
        // It leaves before, while, or after it has its turn; the next has come
        // meanwhile, or comes then.
        let early = round % 4 < 2;
        let mut next = Conn::open(zero.address()).await.unwrap();
        let request = format!("GET /{round} HTTP/1.1\r\nhost: a\r\n\r\n");
        if early {
            next.send(request.as_bytes()).await.unwrap();
            zero.holds(2).await;
        }
        match round / 4 % 3 {
            0 => {
                gone.leave();
                zero.holds(usize::from(early)).await;
                zero.wake();
            }
            1 => {
                gone.leave();
                zero.wake();
            }
            _ => {
                zero.wake();
                gone.leave();
            }
        }
        if !early {
            next.send(request.as_bytes()).await.unwrap();
        }
        assert_response(&mut next, &format!("/{round} ")).await;
        let seen = zero.seen();
        assert_eq!(seen.iter().filter(|seen| **seen == format!("/{round}")).count(), 1, "{seen:?}");
        let came = seen.contains(&path);
        assert!(!(came && round / 4 % 3 == 0), "it had left before: {seen:?}");
        leavers += usize::from(came);
        zero.is_idle().await;
    }
    println!("{leavers} of those who left reached the app");
}

enum Leaver {
    Http1(Conn),
    Http2(h2c::Client, h2::client::ResponseFuture),
}

impl Leaver {
    fn leave(self) {
        match self {
            Leaver::Http1(conn) => drop(conn),
            Leaver::Http2(client, response) => drop((response, client)),
        }
    }
}

#[tokio::test]
async fn a_half_closed_client_is_served_until_it_disconnects() {
    let zero = Zero::start().await;
    for behind in [0, 1, 3] {
        zero.sleep();
        let requests: Vec<_> = (0..=behind).map(request).collect();
        let all: Vec<u8> = requests.iter().flat_map(|(request, _)| request.clone()).collect();
        // One that waits for its responses,
        let mut conn = Conn::open(zero.address()).await.unwrap();
        conn.send(&all).await.unwrap();
        conn.stream.shutdown().await.unwrap();
        zero.holds(1).await;
        // and some that do not: whatever stands behind what is held, it is noticed.
        let mut others = Vec::new();
        for _ in 0..5 {
            let mut other = Conn::open(zero.address()).await.unwrap();
            other.send(&all).await.unwrap();
            other.stream.shutdown().await.unwrap();
            others.push(other);
        }
        zero.holds(6).await;
        // Longer than it takes to look for one that has gone, some times over.
        sleep(Duration::from_millis(200)).await;
        zero.holds(6).await;
        drop(others);
        zero.holds(1).await;
        assert!(zero.seen().is_empty());
        zero.wake();
        for (_, response) in &requests {
            assert_response(&mut conn, response).await;
        }
        let (rest, ended) = read_to_end(&mut conn.stream).await;
        assert_eq!((rest.as_str(), ended), ("", true), "it ends behind the last");
        let seen: BTreeSet<_> = zero.seen().into_iter().collect();
        assert_eq!(seen.len(), requests.len());
        zero.is_idle().await;
    }
}
