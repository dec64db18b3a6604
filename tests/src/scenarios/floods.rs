//! Floods against either proxy: memory stays bounded and other clients are still served.

use crate::support::local::processes::{peak_resident_bytes, resident_bytes};
use crate::support::report::{Report, median_and_worst, show};
use crate::support::wire::dual::{self, Call, Reply};
use crate::support::wire::frames::{self, ACK, END_HEADERS, END_STREAM, Frame, fields, frame, kind};
use crate::support::wire::h1::{self, Conn};
use crate::support::wire::h2c;
use crate::support::*;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
/// The goal for the longest that another client waits for its response.
const UNHURT: Duration = Duration::from_secs(2);

/// What is under a flood, and somebody else who goes on asking meanwhile.
struct Flood {
    chain: Chain,
    before: Vec<u64>,
    over: Arc<AtomicBool>,
    others: JoinHandle<Vec<Duration>>,
    _app: Background,
    app: Counter,
}

impl Flood {
    async fn prepare(through: Through, changes: &[(&str, &str)]) -> Flood {
        let app = Counter::default();
        let counter = app.clone();
        // The app and the other client have their own threads, so that sending the flood does not delay them.
        let (address, own) = Background::start(async move || serve(counter).await);
        let chain = Chain::start(through, address, changes);
        // What is made at the first request is no part of it.
        for _ in 0..3 {
            h1::fetch(chain.main, b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
            h2c::Client::open(chain.main).await.unwrap().fetch(h2c::request("GET", "/")).await.unwrap();
        }
        let before = chain.processes().map(|process| resident_bytes(process.pid()).expect("it runs")).collect();
        let over = Arc::new(AtomicBool::new(false));
        let (sidecar, until) = (chain.main, over.clone());
        let others = std::thread::spawn(move || runtime().block_on(others(sidecar, until)));
        Flood { chain, before, over, others, app, _app: own }
    }

    fn address(&self) -> SocketAddr {
        self.chain.main
    }

    /// Judges what the flood has done.
    async fn over(self, memory: u64) -> Report {
        let mut report = Report::default();
        // The others see the time after it as well.
        sleep(Duration::from_millis(100)).await;
        self.over.store(true, Ordering::SeqCst);
        let (median, worst) = median_and_worst(self.others.join().unwrap());
        report.note("another client's wait, median", show(median));
        report.time("another client's wait, worst", worst, UNHURT);
        // Each of them by itself may take so much.
        for (pid, before) in self.chain.processes().map(Process::pid).zip(self.before) {
            let grown = peak_resident_bytes(pid).expect("it runs").saturating_sub(before);
            report.at_most(format!("memory beyond {} KiB, KiB", before / KIB), grown / KIB, memory / KIB);
        }
        assert!(self.chain.processes().all(Process::is_running));
        assert!(h1::fetch(self.chain.main, b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap().status == 200);
        report
    }
}

/// Asks again and again; how long each response took.
async fn others(sidecar: SocketAddr, over: Arc<AtomicBool>) -> Vec<Duration> {
    let mut times = Vec::new();
    while !over.load(Ordering::SeqCst) {
        let began = Instant::now();
        let response = h1::fetch(sidecar, b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
        assert_eq!((response.status, response.body.as_slice()), (200, &b"ok"[..]));
        times.push(began.elapsed());
        sleep(Duration::from_millis(5)).await;
    }
    times
}

/// `/large` is 1 MiB, `/slow` takes 200 ms, `/count` tells the bytes of the
/// fields; all else is quick.
async fn serve(counter: Counter) -> SocketAddr {
    let large = bytes::Bytes::from(vec![b'x'; MIB as usize]);
    dual::app(move |call: Call| {
        let (in_flight, large) = (counter.enter(), large.clone());
        async move {
            let _in_flight = in_flight;
            match call.path.as_str() {
                "/large" => Reply::ok(large),
                "/slow" => {
                    sleep(Duration::from_millis(200)).await;
                    Reply::ok("slow")
                }
                "/count" => {
                    let own = call.fields.iter().filter(|(name, _)| name.as_str().starts_with("x-field"));
                    Reply::ok(own.map(|(_, value)| value.len()).sum::<usize>().to_string())
                }
                _ => Reply::ok("ok"),
            }
        }
    })
    .await
}

/// Reads frames away until the connection ends; the code of its GOAWAY.
async fn read_away(mut stream: impl tokio::io::AsyncRead + Unpin) -> Option<u32> {
    let (mut seen, mut code) = (Vec::new(), None);
    while let Some(Frame { kind, payload, .. }) = frames::next(&mut stream, &mut seen).await {
        if kind == frames::kind::GOAWAY {
            code = payload.get(4..8).and_then(|code| Some(u32::from_be_bytes(code.try_into().ok()?)));
        }
    }
    code
}

/// Writes pieces until all are written, or the other side has had enough.
async fn pour(stream: &mut (impl AsyncWriteExt + Unpin), pieces: impl Iterator<Item = Vec<u8>>) -> bool {
    for piece in pieces {
        match timeout(Duration::from_secs(2), stream.write_all(&piece)).await {
            Ok(Ok(())) => {}
            // It closed, or it reads no more.
            Ok(Err(_)) | Err(_) => return false,
        }
    }
    true
}

/// Half heads, half bodies, and a preface with nothing behind it.
pub async fn slow_senders_cost_little_each(through: Through) -> Report {
    const SENDERS: u64 = 300;
    let flood = Flood::prepare(through, &[]).await;
    let mut slow = Vec::new();
    for number in 0..SENDERS {
        let mut stream = TcpStream::connect(flood.address()).await.unwrap();
        let begins: &[u8] = match number % 3 {
            0 => b"GET / HTTP/1.1\r\nhost: a\r\nx: ",
            1 => b"POST /slow HTTP/1.1\r\nhost: a\r\ncontent-length: 1000000\r\n\r\n",
            _ => frames::PREFACE,
        };
        stream.write_all(begins).await.unwrap();
        slow.push(stream);
    }
    // A byte each, from time to time.
    for _ in 0..20 {
        for (number, stream) in slow.iter_mut().enumerate() {
            if number % 3 < 2 {
                stream.write_all(b"x").await.unwrap();
            }
        }
        sleep(Duration::from_millis(50)).await;
    }
    flood.over(4 * MIB + SENDERS * 48 * KIB).await
}

/// Heads at both sides of the limit.
pub async fn heads_of_100_000_bytes_pass_and_of_more_than_a_mebibyte_do_not(through: Through) -> Report {
    const CLIENTS: usize = 20;
    let flood = Flood::prepare(through, &[]).await;
    let mut asked = JoinSet::new();
    for number in 0..CLIENTS {
        let address = flood.address();
        asked.spawn(async move {
            let lines = match number % 2 {
                0 => format!("x-field: {}\r\n", "y".repeat(100_000)),
                _ => format!("x-field: {}\r\n", "y".repeat(100)).repeat(1000),
            };
            let request = format!("GET /count HTTP/1.1\r\nhost: a\r\n{lines}\r\n");
            let response = h1::fetch(address, request.as_bytes()).await.unwrap();
            assert_eq!(
                (response.status, String::from_utf8_lossy(&response.body).as_ref()),
                (200, "100000"),
                "{number}"
            );
            let client = h2c::Client::open(address).await.unwrap();
            let mut head = h2c::request("GET", "/count");
            // As many as HTTP/2's own count of 32 bytes a field leaves room for.
            for _ in 0..100 {
                head.headers_mut().append("x-field", "y".repeat(1000).parse().unwrap());
            }
            let response = client.fetch(head).await.unwrap();
            assert_eq!((response.status, response.body.as_slice()), (200, &b"100000"[..]));
        });
    }
    asked.join_all().await;
    for _ in 0..5 {
        let mut conn = Conn::open(flood.address()).await.unwrap();
        let head = format!("GET / HTTP/1.1\r\nhost: a\r\nx: {}\r\n\r\n", "y".repeat(2 << 20));
        let _ = timeout(TIMEOUT, conn.send(head.as_bytes())).await.expect("it is read or refused");
        let status = conn.response().await.map(|response| response.status);
        assert!(matches!(status, Ok(431) | Err(_)), "{status:?}");
    }
    flood.over(32 * MIB).await
}

/// When a stream is reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resets {
    /// In the breath in which it is opened.
    AtOnce,
    /// When its request has had the time to reach the app.
    Later,
}

/// Opens streams and resets them, a hundred at a time.
async fn rapid_resets(sidecar: SocketAddr, method: &'static str, streams: u32, when: Resets) {
    let head = fields(&[(":method", method), (":scheme", "http"), (":authority", "a"), (":path", "/slow")]);
    let stream = frames::open(sidecar, &[]).await.unwrap();
    let (read, mut write) = stream.into_split();
    let reading = tokio::spawn(read_away(read));
    let ended = if method == "GET" { END_STREAM } else { 0 };
    for hundred in 0..streams / 100 {
        let ids = (0..100).map(|n| 2 * (hundred * 100 + n) + 1);
        let opened = ids.clone().map(|id| frame(kind::HEADERS, END_HEADERS | ended, id, &head));
        let reset = ids.map(|id| frame(kind::RST_STREAM, 0, id, &8u32.to_be_bytes()));
        let goes_on = match when {
            Resets::AtOnce => pour(&mut write, opened.zip(reset).map(|(opened, reset)| [opened, reset].concat())).await,
            Resets::Later => {
                let opened = pour(&mut write, opened).await;
                sleep(Duration::from_millis(5)).await;
                opened && pour(&mut write, reset).await
            }
        };
        if !goes_on {
            break;
        }
    }
    drop(write);
    let _ = timeout(TIMEOUT, reading).await.expect("the connection ends");
}

/// Rapid reset.
pub async fn ten_thousand_streams_opened_and_reset_leave_nothing_behind(through: Through) -> Report {
    // Abandoned requests can have all the slots. The queue must then hold a hundred streams, and the other client too.
    let flood = Flood::prepare(through, &[("CONTAINER_CONCURRENCY", "10"), ("ZEROSCALE_QUEUE_DEPTH", "110")]).await;
    let app = flood.app.clone();
    for when in [Resets::AtOnce, Resets::Later] {
        for method in ["GET", "POST"] {
            // One that comes back when it is told to go, as an attacker does.
            for _ in 0..10 {
                rapid_resets(flood.address(), method, 500, when).await;
            }
        }
    }
    let most = app.max_in_flight();
    println!("the app saw {} requests, at most {most} at once", app.received());
    // The app may not have heard yet that one was given up when the next comes.
    assert!(most <= 2 * 10 + 2, "{most} at the app at once");
    poll(TIMEOUT, async || app.in_flight(), |count| *count <= 1).await.expect("the requests leave the app");
    flood.over(16 * MIB).await
}

/// A flood of CONTINUATION.
pub async fn a_head_that_never_ends_is_cut_off(through: Through) -> Report {
    let flood = Flood::prepare(through, &[]).await;
    let mut clients = JoinSet::new();
    for _ in 0..5 {
        let stream = frames::open(flood.address(), &[]).await.unwrap();
        clients.spawn(async move {
            let (read, mut write) = stream.into_split();
            let reading = tokio::spawn(read_away(read));
            let name = fields(&[("x-more", &"y".repeat(1000))]);
            let first = std::iter::once(frame(kind::HEADERS, 0, 1, &fields(frames::GET)));
            let rest = std::iter::repeat_n(frame(kind::CONTINUATION, 0, 1, &name), 20_000);
            let whole = pour(&mut write, first.chain(rest)).await;
            // Also with nothing in the frames.
            let whole =
                whole && pour(&mut write, std::iter::repeat_n(frame(kind::CONTINUATION, 0, 1, &[]), 50_000)).await;
            if whole {
                // All of it was read: then it must have been thrown away.
                write.shutdown().await.unwrap();
            }
            drop(write);
            let _ = timeout(TIMEOUT, reading).await.expect("the connection ends");
        });
    }
    clients.join_all().await;
    flood.over(16 * MIB).await
}

/// Floods of SETTINGS and PING.
pub async fn unread_settings_and_ping_acks_do_not_pile_up(through: Through) -> Report {
    let flood = Flood::prepare(through, &[]).await;
    let mut clients = JoinSet::new();
    for number in 0..6 {
        let stream = frames::open(flood.address(), &[]).await.unwrap();
        clients.spawn(async move {
            let (read, mut write) = stream.into_split();
            let one = match number % 3 {
                0 => frame(kind::SETTINGS, 0, 0, &[0, 3, 0, 0, 0, 100]),
                1 => frame(kind::PING, 0, 0, b"12345678"),
                _ => frame(kind::SETTINGS, 0, 0, &[]),
            };
            let block = one.repeat(1000);
            // 300,000 of them, unless it reads no more.
            pour(&mut write, std::iter::repeat_n(block, 300)).await;
            drop((read, write));
        });
    }
    clients.join_all().await;
    flood.over(16 * MIB).await
}

/// Windows of 0 and 1 byte, and clients that do not read.
pub async fn a_closed_flow_control_window_does_not_buffer_whole_responses(through: Through) -> Report {
    const STREAMS: u32 = 100;
    let flood = Flood::prepare(through, &[]).await;
    let mut held = Vec::new();
    let mut head = frames::GET.to_vec();
    head[3].1 = "/large";
    let head = fields(&head);
    for window in [0, 1] {
        // The initial window of a stream; none is ever made larger.
        let mut stream = frames::open(flood.address(), &[(4, window)]).await.unwrap();
        stream.write_all(&frame(kind::SETTINGS, ACK, 0, &[])).await.unwrap();
        for number in 0..STREAMS {
            let opened = frame(kind::HEADERS, END_HEADERS | END_STREAM, 2 * number + 1, &head);
            stream.write_all(&opened).await.unwrap();
        }
        held.push(stream);
    }
    // Over HTTP/1: nobody reads.
    for _ in 0..50 {
        let mut conn = Conn::open(flood.address()).await.unwrap();
        conn.send(b"GET /large HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
        held.push(conn.stream);
    }
    let wanted = 2 * STREAMS as usize + 50;
    poll(TIMEOUT, async || flood.app.received(), |count| *count >= wanted).await.expect("all requests reach the app");
    sleep(Duration::from_millis(500)).await;
    // 250 MiB of responses.
    flood.over(32 * MIB).await
}
