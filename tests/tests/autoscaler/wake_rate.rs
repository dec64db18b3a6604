//! Scaling from zero on the requests-per-second metric.

use crate::support::push_stats;
use proto::stats::{WireStatMessage, WireStatMessages};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tests::support::*;
use tokio::time::{Instant, sleep};

const REVISION: &str = "  scale: {metric: rps, window: 6s, grace: 0s, activation: 1}\n";
const WINDOW: Duration = Duration::from_secs(6);
/// Its pod: at zero it is gone, and nobody says anything.
const POD: &str = "rev-1";
/// What it takes where nothing else runs, and ten times as much where
/// something does: a tick is 2 s away, and no wake may wait for one.
const WAKE_MAX: Duration = Duration::from_millis(100 * 10);
const ROUNDS: usize = 3;

/// Has a pod there while one is wanted. It says that nothing came but through
/// an activator.
async fn host(files: Arc<PlatformFiles>, stats: SocketAddr) {
    let pod = (POD, App::knative_pod(ANY_PORT, Duration::ZERO).await.address, "ready");
    let stat = Some(proto::stats::Stat::of_pod(POD));
    let message = WireStatMessage { namespace: b"default".to_vec(), name: b"rev".to_vec(), stat };
    let message = proto::encode(&WireStatMessages { messages: vec![message] });
    loop {
        sleep(Duration::from_millis(500)).await;
        let is_wanted = files.wanted("rev").is_some_and(|wanted| wanted > 0);
        let pods = if is_wanted { std::slice::from_ref(&pod) } else { &[] };
        files.publish(REVISION, pods);
        if !is_wanted {
            continue;
        }
        push_stats(stats, &message).await.unwrap();
    }
}

/// Waits for the first order for a pod.
async fn awake(files: &PlatformFiles) {
    until("it wakes", || files.wanted("rev") > Some(0)).await;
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
        awake(&files).await;
    }
}

#[tokio::test]
async fn the_first_request_after_idle_windows_wakes_at_once_each_time() {
    let files = Arc::new(PlatformFiles::with(REVISION, &[]));
    let autoscaler = AutoscalerProcess::start(&files, &[], &[]);
    let stats = autoscaler.port("stats");
    let hosting = tokio::spawn(host(files.clone(), stats));
    let mut took = Vec::new();
    for round in 0..ROUNDS {
        // A new process each time; the last one is killed, not asked to end.
        let running = ActivatorProcess::reporting(&files, "activator-1", stats).await;
        if round > 0 {
            poll(TIMEOUT + 15 * WINDOW, async || files.wanted("rev"), |wanted| *wanted == Some(0)).await.unwrap();
            sleep(3 * WINDOW).await;
        }
        // At any time of the second, and of the tick.
        sleep(Duration::from_millis(370 * round as u64)).await;
        let began = Instant::now();
        let request = send(running.http, "GET / HTTP/1.1\r\nhost: shop.example\r\n\r\n").await;
        awake(&files).await;
        took.push(began.elapsed());
        drop(request);
        // It tells that nobody waits any more, before it is gone.
        sleep(Duration::from_millis(2500)).await;
        drop(running);
    }
    hosting.abort();
    println!("{took:?} from a request to its order");
    assert!(took.iter().all(|took| *took <= WAKE_MAX), "{took:?}");
}
