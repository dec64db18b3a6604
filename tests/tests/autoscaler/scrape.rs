//! Scraped and pushed pod stats.

use autoscaler::stats::scrape::{self, Settings};
use autoscaler::{Autoscaler, Config, Links};
use model::compat::Compat;
use model::revision::{Aggregation, Bounds, ScaleSpec, Timeouts, WindowSpec};
use model::service::{Order, Path, Pod, ServiceSpec, ServiceView, Snapshot};
use model::stat::StatBatch;
use runtime::clock;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats;
use std::sync::Arc;
use std::time::Duration;
use tests::support::wire::dual::{self, Reply};
use tests::support::*;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

const WINDOW: Duration = Duration::from_secs(6);

/// Starts a pod with a load of 2. It shares the test's thread, and so its clock.
async fn pod(number: usize) -> Pod {
    let name = format!("well-{number}");
    let stat = proto::encode(&proto::stats::Stat::of(&fixtures::stat(&name, 2.0, 0.0), WINDOW));
    let reply = Reply::ok(stat).with("content-type", "application/protobuf");
    let respond = move |_| std::future::ready(reply.clone());
    let server = TcpServer::start(closed_address(), move |stream| dual::serve(stream, respond.clone())).await;
    fixtures::pod(&name, server.address)
}

fn snapshot(pods: Vec<Pod>) -> Arc<Snapshot> {
    let limit = Duration::from_secs(300);
    let spec = ServiceSpec {
        container_concurrency: 0,
        timeouts: Timeouts { total: limit, response_start: None, idle: None, upgrade: None },
        scale: ScaleSpec { stable_window: WINDOW, ..ScaleSpec::KNATIVE },
        windows: WindowSpec { stable: WINDOW, panic: WINDOW, aggregation: Aggregation::Linear },
        bounds: Bounds {
            min_scale: 1,
            max_scale: 0,
            scale_to_zero: true,
            grace: Duration::ZERO,
            retention: Duration::ZERO,
            progress_deadline: limit,
        },
        has_target: true,
        ..ServiceSpec::named("rev")
    };
    let view = ServiceView { path: Path::Direct, ..fixtures::view(spec, pods) };
    Arc::new(fixtures::snapshot([(fixtures::id("rev"), view)]))
}

fn push(number: usize, load: f64) -> StatBatch {
    let stat = fixtures::stat(&format!("well-{number}"), load, 0.0);
    StatBatch { at: clock::now(), stats: vec![(fixtures::id("rev"), stat)], poke: false }
}

/// The average over the stable window, as decided on last.
fn stable(autoscaler: &Autoscaler) -> Option<f64> {
    let page = autoscaler.exposition();
    let line = page.lines().find(|line| line.starts_with("kn_revision_concurrency_stable{"))?;
    line.rsplit_once(' ')?.1.parse().ok()
}

/// Four pods, of which the first two push from the fifth second on until the
/// tenth; returns all averages that were decided on.
async fn mixed(compat: Compat) -> Vec<f64> {
    let pods = futures::future::join_all((0..4).map(pod)).await;
    let port = pods[0].address.port();
    let (_world, world) = watch::channel(snapshot(pods));
    let (orders, mut given) = mpsc::channel::<Order>(16);
    tokio::spawn(async move { while given.recv().await.is_some() {} });
    let (sink, stats) = stats::link();
    let tick = Duration::from_secs(1);
    let after_reports = Duration::from_millis(500);
    let autoscaler = Autoscaler::new(Config { compat, tick, after_reports, ..Config::default() });
    let shutdown = Shutdown::new();
    let links = Links { snapshots: world, orders, stats: Some(stats) };
    tokio::spawn(autoscaler::run(autoscaler.clone(), links, shutdown.clone()));
    let settings = Settings { port, ..Settings::new(compat) };
    tokio::spawn(scrape::run(autoscaler.clone(), settings, Budget::unlimited(), shutdown.clone()));
    until("the first decision", || stable(&autoscaler).is_some()).await;
    // Pushes come at any time of a second, on average.
    let mut ticks = clock::ticks(Duration::from_secs(1), Duration::from_millis(333));
    let (began, mut seen) = (Instant::now(), Vec::new());
    while began.elapsed() < Duration::from_secs(13) {
        ticks.tick().await;
        if (3..9).contains(&began.elapsed().as_secs()) {
            sink.send(push(0, 2.0));
            sink.send(push(1, 2.0));
        }
        sleep(Duration::from_millis(500)).await;
        seen.extend(stable(&autoscaler));
    }
    shutdown.stop();
    seen
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_pushes_is_counted_exactly_once() {
    pace_clock();
    let seen = mixed(Compat::Better).await;
    println!("{seen:?}");
    let most = seen.iter().copied().fold(0.0, f64::max);
    assert!(most <= 8.0, "more than the pods carry: {seen:?}");
    // Between the last push and when it is asked again a second is amiss, of
    // two pods: 4 of 8, in at most two of six seconds.
    assert!(seen.iter().all(|average| *average >= 8.0 - 2.0 * 4.0 / 6.0 - 0.01), "{seen:?}");
    assert_eq!(seen[2], 8.0, "{seen:?}");
}
