//! The gRPC stats stream from activator to autoscaler: delivery, reconnection and limits.

use crate::support::{call, push_stats};
use activator::stats::grpc as client;
use autoscaler::stats::grpc::intake::Intake;
use autoscaler::stats::grpc::{self, Access, Limits};
use http_proxy::protocol::grpc::CallError;
use model::stat::StatBatch;
use proto::report::{Batch, REPORT};
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{self, StatSink, StatSource};
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::fixtures::batch;
use tests::support::wire::grpc::{Event, Stream};
use tests::support::*;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;

/// An ingest; it dies with this, connections included.
struct Ingest {
    address: SocketAddr,
    stats: StatSource,
    shutdown: Shutdown,
}

impl Ingest {
    async fn start(address: &str, limits: Limits) -> Ingest {
        let listener = runtime::net::listen::listen(address.parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let (sink, stats) = stats::link();
        let shutdown = Shutdown::new();
        tokio::spawn(grpc::accept(listener, Intake::Link(sink), limits, Access::Open, shutdown.clone()));
        Ingest { address, stats, shutdown }
    }

    async fn next(&mut self) -> StatBatch {
        timeout(TIMEOUT, self.stats.next()).await.expect("a batch").expect("it serves")
    }

    async fn kill(self) {
        self.shutdown.stop();
        self.shutdown.finished().await;
        until_closed(self.address).await;
    }
}

struct Uplink {
    sink: StatSink,
    connected: watch::Receiver<bool>,
    end: Shutdown,
    task: tokio::task::JoinHandle<()>,
}

impl Uplink {
    fn start(receiver: SocketAddr) -> Uplink {
        let (sink, source) = stats::link();
        let (told, connected) = watch::channel(false);
        let end = Shutdown::new();
        let over = end.clone();
        let task = tokio::spawn(client::run(receiver.to_string(), source, told, async move { over.draining().await }));
        Uplink { sink, connected, end, task }
    }

    async fn connected(&mut self, expected: bool) {
        timeout(TIMEOUT, self.connected.wait_for(|now| *now == expected)).await.expect("in time").expect("it runs");
    }
}

fn counts(batch: &StatBatch) -> Vec<f64> {
    batch.stats.iter().map(|(_, stat)| stat.request_count).collect()
}

#[tokio::test(start_paused = true)]
async fn batches_arrive_in_order_and_a_poke_at_once() {
    pace_clock();
    let mut ingest = Ingest::start("127.0.0.1:0", Limits::default()).await;
    let mut uplink = Uplink::start(ingest.address);
    uplink.connected(true).await;
    for n in 0..50 {
        uplink.sink.send(batch(f64::from(n), "a", n % 7 == 0));
        let got = ingest.next().await;
        assert_eq!((counts(&got), got.poke), (vec![f64::from(n)], n % 7 == 0));
        assert_eq!(&*got.stats[0].1.pod_name, "activator-1");
        assert!(clock::now().since(got.at) < Duration::from_secs(5));
    }
    // All at once: whatever is given up, nothing overtakes.
    for n in 0..500 {
        uplink.sink.send(batch(f64::from(n), "a", false));
    }
    let mut last = -1.0;
    while last < 499.0 {
        let got = counts(&ingest.next().await)[0];
        assert!(got > last, "{got} after {last}");
        last = got;
    }
}

#[tokio::test]
async fn while_the_link_is_down_no_poke_is_lost_and_of_batches_the_newest_is_kept() {
    // An address of its own, so that nobody takes the port meanwhile.
    let mut ingest = Ingest::start("127.0.0.79:0", Limits::default()).await;
    let address = ingest.address;
    let mut uplink = Uplink::start(address);
    uplink.connected(true).await;
    for round in 0..3 {
        ingest.kill().await;
        uplink.connected(false).await;
        for n in 0..200 {
            uplink.sink.send(batch(f64::from(n), &format!("r{n}"), true));
            uplink.sink.send(batch(f64::from(n), "r", false));
            uplink.sink.send(batch(f64::from(n), &format!("r{n}"), true));
            // The client shares this thread. It must have taken all batches before the link is back.
            tokio::task::yield_now().await;
        }
        ingest = Ingest::start(&address.to_string(), Limits::default()).await;
        let mut poked = Vec::new();
        let mut newest = Vec::new();
        while poked.len() < 200 || newest.last() != Some(&199.0) {
            let got = ingest.next().await;
            if got.poke { poked.extend(counts(&got)) } else { newest.extend(counts(&got)) }
        }
        assert_eq!(poked, (0..200).map(f64::from).collect::<Vec<_>>(), "round {round}: each once, in order");
        assert!(newest.len() <= 2, "round {round}: {newest:?}");
    }
}

#[tokio::test]
async fn a_poke_that_was_on_its_way_when_the_link_broke_is_sent_again() {
    // A receiver that reads, never answers, and goes.
    let deaf = TcpListener::bind("127.0.0.80:0").await.unwrap();
    let address = deaf.local_addr().unwrap();
    let uplink = Uplink::start(address);
    let (stream, _) = timeout(TIMEOUT, deaf.accept()).await.unwrap().unwrap();
    let mut connection = h2::server::handshake(stream).await.unwrap();
    let (request, _respond) = timeout(TIMEOUT, connection.accept()).await.unwrap().unwrap().unwrap();
    assert_eq!(request.uri().path(), REPORT);
    uplink.sink.send(batch(1.0, "a", true));
    let mut body = request.into_body();
    let received = async {
        tokio::select! {
            chunk = body.data() => chunk.unwrap().unwrap(),
            _ = connection.accept() => panic!("it goes on"),
        }
    };
    assert!(!timeout(TIMEOUT, received).await.unwrap().is_empty());
    drop((connection, body, deaf));
    until_closed(address).await;
    let mut ingest = Ingest::start(&address.to_string(), Limits::default()).await;
    let got = ingest.next().await;
    assert_eq!((counts(&got), got.poke), (vec![1.0], true));
}

#[tokio::test(start_paused = true)]
async fn a_report_from_a_clock_that_is_slightly_ahead_counts_for_its_own_second() {
    pace_clock();
    let mut ingest = Ingest::start("127.0.0.1:0", Limits::default()).await;
    let mut uplink = Uplink::start(ingest.address);
    uplink.connected(true).await;
    let second = clock::now().truncated_to_second();
    for ahead in [1, 10, 50] {
        uplink.sink.send(StatBatch { at: second - Duration::from_millis(ahead), ..batch(1.0, "a", false) });
        assert_eq!(ingest.next().await.at.truncated_to_second(), second, "{ahead} ms ahead");
    }
}

#[tokio::test(start_paused = true)]
async fn an_activator_flushes_its_stats_at_shutdown() {
    pace_clock();
    let mut ingest = Ingest::start("127.0.0.1:0", Limits::default()).await;
    // The uplink sees the batch and the shutdown in a random order.
    for is_connected in [true, false].repeat(10) {
        let mut uplink = Uplink::start(ingest.address);
        uplink.connected(is_connected).await;
        uplink.sink.send(batch(7.0, "a", false));
        uplink.end.drain();
        timeout(TIMEOUT, uplink.task).await.unwrap().unwrap();
        assert_eq!(counts(&ingest.next().await), [7.0]);
    }
}

async fn report(address: SocketAddr) -> Stream {
    Stream::open(address, REPORT).await.unwrap()
}

fn message(number: u64) -> Vec<u8> {
    proto::encode(&Batch { number, stats: None, poke: false, age_millis: 0 })
}

#[track_caller]
fn is_status(response: Result<impl std::fmt::Debug, CallError>, expected: u32, word: &str) {
    match response {
        Err(CallError::Status { code, message }) => {
            let message = message.replace("%20", " ");
            assert!(code == expected && message.contains(word), "{code}: {message}");
        }
        other => panic!("{other:?} is no status {expected}"),
    }
}

#[tokio::test(start_paused = true)]
async fn each_limit_has_its_grpc_status() {
    const RESOURCE_EXHAUSTED: u32 = 8;
    const OUT_OF_RANGE: u32 = 11;
    const UNIMPLEMENTED: u32 = 12;
    const UNAVAILABLE: u32 = 14;
    pace_clock();
    let limits = Limits { connections: 4, streams: 2, message_bytes: 100, rate: 10 };
    let mut ingest = Ingest::start("127.0.0.1:0", limits).await;
    let address = ingest.address;

    assert!(push_stats(address, b"").await.unwrap().is_empty());
    assert!(ingest.next().await.stats.is_empty());
    is_status(push_stats(address, &[0; 101]).await, OUT_OF_RANGE, "too large");
    is_status(call(address, "/zeroscale.v1.Stats/Other", b"").await, UNIMPLEMENTED, "Push");

    // The rate ends the stream that goes beyond it.
    let mut one = report(address).await;
    let mut receipts = 0;
    for number in 1..=30 {
        let _ = one.send(&message(number));
    }
    let ended = loop {
        match timeout(TIMEOUT, one.next()).await.unwrap() {
            Ok(Event::Message(_)) => receipts += 1,
            Ok(_) => {}
            Err(error) => break error,
        }
    };
    assert!((10..=12).contains(&receipts), "{receipts}");
    is_status(Err::<(), _>(ended), RESOURCE_EXHAUSTED, "10 messages a second");
    drop(one);

    // Two streams may report, a third may not; its place is free again at once.
    let (mut one, mut two) = (report(address).await, report(address).await);
    for stream in [&mut one, &mut two] {
        assert_eq!(timeout(TIMEOUT, stream.next()).await.unwrap(), Ok(Event::Accepted));
    }
    is_status(timeout(TIMEOUT, report(address).await.next()).await.unwrap(), RESOURCE_EXHAUSTED, "2 streams");
    drop(two);
    let mut three = loop {
        let mut stream = report(address).await;
        if timeout(TIMEOUT, stream.next()).await.unwrap() == Ok(Event::Accepted) {
            break stream;
        }
    };

    // The end is told to who reports.
    ingest.shutdown.drain();
    is_status(timeout(TIMEOUT, three.next()).await.unwrap(), UNAVAILABLE, "shutting down");
    timeout(TIMEOUT, async { while one.next().await.is_ok() {} }).await.unwrap();
    timeout(TIMEOUT, ingest.shutdown.finished()).await.unwrap();
}

#[tokio::test]
async fn connections_beyond_the_bound_are_closed_at_once() {
    let ingest = Ingest::start("127.0.0.1:0", Limits { connections: 2, ..Limits::default() }).await;
    let (mut one, mut two) = (report(ingest.address).await, report(ingest.address).await);
    for stream in [&mut one, &mut two] {
        assert_eq!(timeout(TIMEOUT, stream.next()).await.unwrap(), Ok(Event::Accepted));
    }
    assert!(matches!(push_stats(ingest.address, b"").await, Err(CallError::Broken(_))));
    drop(one);
    poll(TIMEOUT, async || push_stats(ingest.address, b"").await, Result::is_ok).await.expect("a free slot").unwrap();
}

#[tokio::test]
async fn silent_connections_neither_stay_nor_lock_out_an_activator() {
    let ingest = Ingest::start("127.0.0.1:0", Limits { connections: 1, streams: 1, ..Limits::default() }).await;
    let mut silent = tokio::net::TcpStream::connect(ingest.address).await.unwrap();
    let mut activator = report(ingest.address).await;
    assert_eq!(timeout(TIMEOUT, activator.next()).await.unwrap(), Ok(Event::Accepted));
    timeout(TIMEOUT, tokio::io::copy(&mut silent, &mut tokio::io::sink())).await.unwrap().unwrap();
    activator.send(&message(1)).unwrap();
    assert!(matches!(timeout(TIMEOUT, activator.next()).await.unwrap(), Ok(Event::Message(_))));
}
