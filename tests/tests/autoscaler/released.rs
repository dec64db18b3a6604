//! The autoscaler, as a program written against a release uses it.

use crate::support::{call, push_stats};
use autoscaler::stats::grpc::{self, Access, Intake, Limits};
use autoscaler::{Autoscaler, Config, Links, keda};
use http_proxy::protocol::grpc::CallError;
use policy::revision::RevisionSpec;
use policy::world::{Network, Order, Path, RevisionView, Snapshot};
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats;
use std::net::SocketAddr;
use std::sync::Arc;
use tests::support::fixtures::{self, EPOCH};
use tests::support::*;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

/// `default/rev` without pods.
fn snapshot(min_scale: i32) -> Snapshot {
    let mut spec = RevisionSpec::from(&fixtures::spec(0));
    spec.bounds.min_scale = min_scale;
    let view = RevisionView {
        spec: Arc::new(spec),
        pods: Vec::new(),
        path: Path::Activator,
        path_since: EPOCH,
        trouble: None,
        without_room: 0,
        network: Network::default(),
    };
    Snapshot { version: 1, revisions: [(fixtures::id("rev"), Arc::new(view))].into(), ..Snapshot::default() }
}

fn autoscaler() -> Autoscaler {
    Autoscaler::new(Config { tick: NEVER, ..Config::default() })
}

fn wanted(orders: &[Order]) -> Vec<u32> {
    orders.iter().map(|order| order.wanted).collect()
}

async fn until_wanted(orders: &mut mpsc::Receiver<Order>, wanted: u32) {
    while timeout(TIMEOUT, orders.recv()).await.expect("an order").unwrap().wanted != wanted {}
}

async fn bind() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind(ANY_PORT).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

#[tokio::test]
async fn the_loop_turns_snapshots_and_stats_into_orders() {
    let (snapshots, world) = watch::channel(Arc::new(snapshot(0)));
    let (orders, mut given) = mpsc::channel(16);
    let (sink, stats) = stats::link();
    let autoscaler = Autoscaler::new(Config::default());
    tokio::spawn(autoscaler::run(autoscaler.clone(), Links { world, orders, stats }, Shutdown::new()));
    until("the first decision", || autoscaler.decisions() > 0).await;
    sink.send(fixtures::batch(1.0, "rev", true));
    until_wanted(&mut given, 1).await;
    snapshots.send_replace(Arc::new(Snapshot { version: 2, ..snapshot(3) }));
    until_wanted(&mut given, 3).await;
}

#[test]
fn a_caller_with_its_own_clock_drives_the_decisions() {
    let autoscaler = autoscaler();
    autoscaler.follow(&snapshot(0), clock::now());
    let woken = autoscaler.ingest(&fixtures::batch(1.0, "rev", true), clock::now());
    assert_eq!(wanted(&woken), [1]);

    autoscaler.follow(&snapshot(2), clock::now());
    autoscaler.tick();
    let mut decided = Vec::new();
    autoscaler.decide(1, clock::now(), |order| decided.push(order));
    assert_eq!(wanted(&decided), [2]);

    autoscaler.follow(&snapshot(3), clock::now());
    autoscaler.tick();
    assert_eq!(wanted(&simulator::model::due(&autoscaler, clock::now())), [3]);

    let mut history = Vec::new();
    autoscaler.write_history(&mut history).unwrap();
    assert_eq!(self::autoscaler().read_history(&history[..], clock::now()).unwrap(), 1);
}

#[tokio::test]
async fn received_stats_go_to_a_link() {
    let (listener, address) = bind().await;
    let (sink, mut stats) = stats::link();
    tokio::spawn(grpc::serve(listener, sink, Limits::default(), Shutdown::new()));
    push_stats(address, b"").await.unwrap();
    assert!(timeout(TIMEOUT, stats.next()).await.unwrap().is_some());
}

#[tokio::test]
async fn a_received_poke_causes_an_order() {
    let (listener, address) = bind().await;
    let autoscaler = autoscaler();
    autoscaler.follow(&snapshot(0), clock::now());
    let (orders, mut given) = mpsc::channel(16);
    let intake = Intake::Decisions(autoscaler, orders);
    tokio::spawn(grpc::serve_with(listener, intake, Limits::default(), Access::Open, Shutdown::new()));

    let stat = proto::stats::Stat::of(&fixtures::stat("activator-1", 1.0, 1.0), std::time::Duration::from_secs(1));
    let row = proto::stats::WireStatMessage { namespace: b"default".into(), name: b"rev".into(), stat: Some(stat) };
    let mut stats = proto::stats::WireStatMessages::default();
    stats.messages.push(row);
    let poke = proto::report::Batch { number: 1, stats: Some(stats), poke: true, age_millis: 0 };
    let mut report = wire::grpc::Stream::open(address, proto::report::REPORT).await.unwrap();
    report.send(&proto::encode(&poke)).unwrap();
    until_wanted(&mut given, 1).await;
}

#[tokio::test]
async fn keda_is_told_of_the_revisions_in_the_snapshot() {
    const SPEC: &str = "/externalscaler.ExternalScaler/GetMetricSpec";
    const NOT_FOUND: u32 = 5;
    let (listener, address) = bind().await;
    let autoscaler = autoscaler();
    autoscaler.follow(&snapshot(0), clock::now());
    let (_snapshots, world) = watch::channel(Arc::new(snapshot(0)));
    let settings = keda::Settings { tls: None, streams_max: 1 };
    tokio::spawn(keda::serve(listener, autoscaler, world, settings, Shutdown::new()));

    // The messages are `ScaledObjectRef`s, with a name and a namespace.
    let known = call(address, SPEC, b"\x0a\x03rev\x12\x07default").await.unwrap();
    assert!(String::from_utf8_lossy(&known).contains("concurrency"), "{known:?}");
    let unknown = call(address, SPEC, b"\x0a\x03old\x12\x07default").await;
    assert!(matches!(unknown, Err(CallError::Status { code: NOT_FOUND, .. })), "{unknown:?}");
}
