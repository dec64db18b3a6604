//! Reports each revision's load every second, and pokes the autoscaler for what cannot wait.

use crate::Activator;
use crate::revision::Revision;
use http_proxy::server::worker::Worker;
use model::revision::RevisionId;
use model::stat::{Stat, StatBatch};
use parking_lot::Mutex;
use policy::load::timeline::MeterReport;
use runtime::clock;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Pokes for revisions with pods are batched this long. No request waits for them, and with 10,000
/// revisions they would cost a message every few requests.
const POKE_DELAY: Duration = Duration::from_millis(20);

/// A batch of this size is sent at once.
const PENDING_MAX: usize = 1024;
/// How long a burst may gather before it is reported.
const BURST_DELAY: Duration = Duration::from_millis(5);
/// The shortest time between two reports of a burst.
const BURST_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(crate) struct PendingPokes {
    stats: Mutex<Vec<(RevisionId, Stat)>>,
    some: Notify,
}

/// Reports a revision's first request at once.
pub(crate) fn poke(activator: &Activator, revision: &Revision) {
    announce(activator, revision, &MeterReport::ANNOUNCEMENT);
}

/// [`poke`] for a revision that has pods.
pub(crate) fn poke_soon(activator: &Activator, revision: &Revision) {
    let pending_pokes = &activator.shared.pending_pokes;
    let first = (revision.id.clone(), stat(activator, &MeterReport::ANNOUNCEMENT));
    let waiting = {
        let mut stats = pending_pokes.stats.lock();
        stats.push(first);
        stats.len()
    };
    match waiting {
        1 => pending_pokes.some.notify_one(),
        PENDING_MAX.. => flush_pokes(activator),
        _ => {}
    }
}

/// Sends the batches of [`poke_soon`].
pub(crate) async fn send_pending_pokes(activator: Activator) {
    loop {
        activator.shared.pending_pokes.some.notified().await;
        tokio::time::sleep(POKE_DELAY).await;
        flush_pokes(&activator);
    }
}

fn flush_pokes(activator: &Activator) {
    let stats = std::mem::take(&mut *activator.shared.pending_pokes.stats.lock());
    if !stats.is_empty() {
        activator.shared.stats.send(StatBatch { at: clock::now(), stats, poke: true });
    }
}

/// Sends a report between ticks.
fn announce(activator: &Activator, revision: &Revision, what: &MeterReport) {
    // A report subtracts earlier pokes, so those must arrive first.
    flush_pokes(activator);
    let stat = stat(activator, what);
    activator.shared.stats.send(StatBatch { at: clock::now(), stats: vec![(revision.id.clone(), stat)], poke: true });
}

/// Reports a burst, and its growth until that stops.
pub(crate) fn follow_burst(activator: &Activator, revision: &Arc<Revision>, worker: &Worker) {
    let activator = activator.clone();
    let revision = revision.clone();
    let wheel = worker.wheel().clone();
    worker.spawn(async move {
        loop {
            wheel.sleep(BURST_DELAY).await;
            if let Some(announcement) = revision.announce() {
                announce(&activator, &revision, &announcement);
            }
            wheel.sleep(BURST_INTERVAL).await;
            revision.burst.finish();
            if !revision.burst_begins() {
                return;
            }
        }
    });
}

/// A repeated poke. The request is counted already, so the values are tiny; zero would be ignored.
const STILL_WAITING: MeterReport = MeterReport { average_concurrency: 1e-6, request_count: 1e-6, drop: false };

/// Repeats the poke for revisions that still have a queue.
pub(crate) fn poke_again(activator: &Activator, revisions: Vec<RevisionId>) {
    let stats = revisions.into_iter().map(|revision| (revision, stat(activator, &STILL_WAITING))).collect();
    activator.shared.stats.send(StatBatch { at: clock::now(), stats, poke: true });
}

/// Reports each second; sleeps while there is nothing to report.
pub(crate) async fn run(activator: Activator) {
    // Locally, requests on the direct path are in flight without making their revision tracked.
    let only_tracked = activator.shared.config.cluster.is_some();
    let mut ticks = clock::ticks(REPORT_EVERY, Duration::ZERO);
    loop {
        ticks.tick().await;
        let reported = tick(&activator, only_tracked);
        if !reported && only_tracked {
            activator.shared.tracked.some().await;
            // Start at the next second instead of catching up.
            ticks = clock::ticks(REPORT_EVERY, Duration::ZERO);
        }
    }
}

/// Returns false when no revision is tracked any more.
fn tick(activator: &Activator, only_tracked: bool) -> bool {
    let shared = &activator.shared;
    let mut stats = Vec::new();
    let mut in_flight = 0;
    let mut waits = false;
    let any_tracked = shared.tracked.visit(|revision| {
        let (running, waiting) = revision.level();
        in_flight += running;
        let Some(report) = revision.tick() else { return false };
        waits |= waiting > 0;
        stats.push((revision.id.clone(), stat(activator, &report)));
        !report.drop
    });
    if !only_tracked {
        in_flight = shared.table.all().iter().map(|revision| revision.in_flight()).sum();
    }
    shared.metrics.level(shared.budgets.requests.used(), in_flight);
    if waits {
        // The pods may have gone since the poke.
        shared.waits.notify_one();
    }
    // A report subtracts earlier pokes, so those must arrive first.
    flush_pokes(activator);
    if !stats.is_empty() {
        shared.stats.send(StatBatch { at: clock::now(), stats, poke: false });
    }
    any_tracked
}

fn stat(activator: &Activator, report: &MeterReport) -> Stat {
    Stat {
        pod_name: activator.shared.config.pod_name.clone(),
        average_concurrency: report.average_concurrency,
        average_proxied_concurrency: 0.0,
        request_count: report.request_count,
        proxied_request_count: 0.0,
    }
}
