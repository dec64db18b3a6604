//! Scaling from zero on the requests-per-second metric.

use autoscaler::{Autoscaler, Config, Links};
use model::revision::Metric;
use model::service::{Order, Snapshot};
use model::stat::StatBatch;
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{self, StatSink, StatSource};
use std::sync::Arc;
use std::time::Duration;
use tests::support::*;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

const REVISION: &str = "  scale: {metric: rps, window: 6s, grace: 0s, activation: 1}\n";
const WINDOW: Duration = Duration::from_secs(6);
/// Its pod: at zero it is gone, and nobody says anything.
const POD: &str = "rev-1";
/// In paused time. No wake may wait for a tick or a report, which are up to 2 s and 1 s away.
const WAKE_MAX: Duration = Duration::from_millis(100);
const ROUNDS: u32 = 3;

/// The settings of [`REVISION`], with or without its pod.
fn snapshot(has_pod: bool, version: u64) -> Arc<Snapshot> {
    let mut spec = fixtures::spec(0);
    spec.scale.metric = Metric::Rps;
    spec.scale.stable_window = WINDOW;
    spec.windows.stable = WINDOW;
    spec.windows.panic = Duration::from_secs(1);
    let pods = has_pod.then(|| fixtures::pod(POD, closed_address()));
    Arc::new(Snapshot { version, ..fixtures::snapshot([(fixtures::id("rev"), fixtures::view(spec, pods))]) })
}

/// Has a pod there while one is wanted. It says that nothing came but through
/// an activator.
async fn host(world: watch::Sender<Arc<Snapshot>>, wanted: watch::Receiver<u32>, sink: StatSink) {
    for version in 2..u64::MAX {
        sleep(Duration::from_millis(500)).await;
        let is_wanted = *wanted.borrow() > 0;
        world.send_replace(snapshot(is_wanted, version));
        if is_wanted {
            let stats = vec![(fixtures::id("rev"), fixtures::stat(POD, 0.0, 0.0))];
            sink.send(StatBatch { at: clock::now(), stats, poke: false });
        }
    }
}

async fn follow_orders(mut orders: mpsc::Receiver<Order>, wanted: watch::Sender<u32>) {
    while let Some(order) = orders.recv().await {
        wanted.send_replace(order.wanted);
    }
}

async fn forward(mut source: StatSource, sink: StatSink) {
    while let Some(batch) = source.next().await {
        sink.send(batch);
    }
}

#[tokio::test]
async fn a_request_for_an_unknown_revision_wakes_it_once_the_autoscaler_knows_it() {
    for metric in ["rps", "concurrency"] {
        let settings = REVISION.replace("rps", metric);
        let (all, files) = (PlatformFiles::with(&settings, &[]), PlatformFiles::default());
        write_atomically(&files.snapshots, &snapshot_text(&settings, &[]).replace("default/rev", "default/other"));
        let autoscaler = AutoscalerProcess::start(&files, &[], &[]);
        let stats = autoscaler.port("stats");
        let activator = ActivatorProcess::reporting(&all, "activator-1", stats).await;
        let _request = send(activator.http, "GET / HTTP/1.1\r\nhost: shop.example\r\n\r\n").await;
        // Time to be told of it, and to report it.
        sleep(Duration::from_millis(1500)).await;
        files.publish(&settings, &[]);
        until("it wakes", || files.wanted("rev") > Some(0)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_request_after_idle_windows_wakes_at_once_each_time() {
    let (publish, world) = watch::channel(snapshot(false, 1));
    let (orders, given) = mpsc::channel(16);
    let (want, mut wanted) = watch::channel(0);
    let (sink, stats) = stats::link();
    tokio::spawn(autoscaler::run(
        Autoscaler::new(Config::default()),
        Links { snapshots: world, orders, stats: Some(stats) },
        Shutdown::new(),
    ));
    tokio::spawn(follow_orders(given, want));
    tokio::spawn(host(publish, wanted.clone(), sink.clone()));
    for round in 0..ROUNDS {
        // Each round has a new activator, and the last one ends without a final report.
        let activator = TestActivator::start(0).await;
        let forwarding = tokio::spawn(forward(activator.stats, sink.clone()));
        timeout(25 * WINDOW, wanted.wait_for(|pods| *pods == 0)).await.expect("it returns to zero").unwrap();
        // The requests come at different times of the second, and of the tick.
        sleep(3 * WINDOW + round * Duration::from_millis(370)).await;
        let pacing = pace_clock();
        let began = Instant::now();
        let request = send(activator.address, GET).await;
        timeout(TIMEOUT, wanted.wait_for(|pods| *pods > 0)).await.expect("it wakes").unwrap();
        assert!(began.elapsed() <= WAKE_MAX, "round {round}: {:?}", began.elapsed());
        drop(request);
        // The activator reports that nobody waits any more, before it is gone.
        sleep(Duration::from_millis(2500)).await;
        pacing.abort();
        forwarding.abort();
        activator.shutdown.stop();
    }
}
