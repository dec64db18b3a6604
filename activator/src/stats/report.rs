//! Reports each revision's load every second, and pokes the autoscaler about load that cannot wait.
//!
//! A *poke* is a stat that is sent ahead of the regular report: for a revision's first request, or for a *burst* of
//! requests. The regular report leaves out the requests that pokes have announced, so those pokes must be sent first.
//! Only the revisions in [`super::tracked`] are reported.

use super::tracked::Activity;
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

/// How long pokes for revisions with pods are collected into one batch. No request waits for these pokes, and with
/// 10,000 revisions they would otherwise cost a message every few requests.
const POKE_DELAY: Duration = Duration::from_millis(20);
/// The number of collected pokes at which the batch is sent at once.
const PENDING_MAX: usize = 1024;

/// How long a burst may grow before it is reported.
const BURST_DELAY: Duration = Duration::from_millis(5);
/// The shortest time between two reports of a burst.
const BURST_INTERVAL: Duration = Duration::from_millis(100);

/// The load in a repeated poke. The request has been counted already, so the values are tiny. They are not zero,
/// because the autoscaler ignores a stat without load.
const STILL_WAITING: MeterReport = MeterReport { average_concurrency: 1e-6, request_count: 1e-6, drop: false };

/// The pokes that [`poke_soon`] has collected.
#[derive(Default)]
pub(crate) struct PendingPokes {
    stats: Mutex<Vec<(RevisionId, Stat)>>,
    /// Notified when the first poke of a batch arrives.
    batch_started: Notify,
}

/// Sends a report every second. In a cluster, the task sleeps while no revision is tracked.
pub(crate) async fn run(activator: Activator) {
    // Outside a cluster, requests on the direct path are in flight although their revision is not tracked.
    let tracks_all_requests = activator.shared.config.cluster.is_some();
    let mut ticks = clock::ticks(REPORT_EVERY, Duration::ZERO);
    loop {
        ticks.tick().await;
        let is_any_tracked = send_report(&activator, tracks_all_requests);
        if tracks_all_requests && !is_any_tracked {
            activator.shared.tracked.wait_for_addition().await;
            // A new timer starts at the next second, whereas the old one would catch up on the missed ticks.
            ticks = clock::ticks(REPORT_EVERY, Duration::ZERO);
        }
    }
}

/// Reports the past second and updates the gauges. Returns whether any revision is still tracked.
fn send_report(activator: &Activator, tracks_all_requests: bool) -> bool {
    let shared = &activator.shared;
    let mut stats = Vec::new();
    let mut in_flight = 0;
    let mut has_queued_requests = false;
    let is_any_tracked = shared.tracked.visit_and_prune(|revision| {
        let (at_pods, queued) = revision.level();
        in_flight += at_pods;
        let Some(report) = revision.tick() else { return Activity::Idle };
        has_queued_requests |= queued > 0;
        stats.push((revision.id.clone(), to_stat(activator, &report)));
        let is_last_report = report.drop;
        if is_last_report { Activity::Idle } else { Activity::Busy }
    });
    if !tracks_all_requests {
        in_flight = shared.table.all().iter().map(|revision| revision.in_flight()).sum();
    }
    let held = shared.budgets.requests.used();
    shared.metrics.update_gauges(held, in_flight);
    if has_queued_requests {
        // A revision may have lost its pods since its poke, so the task that repeats pokes must check again.
        shared.waits.notify_one();
    }
    flush_pokes(activator);
    if !stats.is_empty() {
        shared.stats.send(StatBatch { at: clock::now(), stats, poke: false });
    }
    is_any_tracked
}

/// Reports a revision's first request at once.
pub(crate) fn poke(activator: &Activator, revision: &Revision) {
    send_poke(activator, revision, &MeterReport::ANNOUNCEMENT);
}

/// Reports the first request of a revision that has pods, with the next batch of pokes.
pub(crate) fn poke_soon(activator: &Activator, revision: &Revision) {
    let pending_pokes = &activator.shared.pending_pokes;
    let poke = (revision.id.clone(), to_stat(activator, &MeterReport::ANNOUNCEMENT));
    let batch_size = {
        let mut stats = pending_pokes.stats.lock();
        stats.push(poke);
        stats.len()
    };
    if batch_size == 1 {
        pending_pokes.batch_started.notify_one();
    } else if batch_size >= PENDING_MAX {
        flush_pokes(activator);
    }
}

/// Sends each batch that [`poke_soon`] starts, after [`POKE_DELAY`].
pub(crate) async fn send_pending_pokes(activator: Activator) {
    loop {
        activator.shared.pending_pokes.batch_started.notified().await;
        tokio::time::sleep(POKE_DELAY).await;
        flush_pokes(&activator);
    }
}

/// Repeats the poke for revisions that still have queued requests.
pub(crate) fn poke_again(activator: &Activator, revisions: Vec<RevisionId>) {
    let stats = revisions.into_iter().map(|revision| (revision, to_stat(activator, &STILL_WAITING))).collect();
    activator.shared.stats.send(StatBatch { at: clock::now(), stats, poke: true });
}

/// Starts a task that reports a burst, and reports it again for as long as it grows.
pub(crate) fn follow_burst(activator: &Activator, revision: &Arc<Revision>, worker: &Worker) {
    let activator = activator.clone();
    let revision = revision.clone();
    let wheel = worker.wheel().clone();
    worker.spawn(async move {
        loop {
            wheel.sleep(BURST_DELAY).await;
            if let Some(unreported) = revision.announce() {
                send_poke(&activator, &revision, &unreported);
            }
            wheel.sleep(BURST_INTERVAL).await;
            revision.burst.finish();
            let has_grown = revision.try_begin_burst_report();
            if !has_grown {
                return;
            }
        }
    });
}

/// Sends one revision's `report` at once.
fn send_poke(activator: &Activator, revision: &Revision, report: &MeterReport) {
    // The report leaves out what earlier pokes have announced, so those must arrive first.
    flush_pokes(activator);
    let stat = to_stat(activator, report);
    activator.shared.stats.send(StatBatch { at: clock::now(), stats: vec![(revision.id.clone(), stat)], poke: true });
}

/// Sends the pending pokes now.
fn flush_pokes(activator: &Activator) {
    let stats = std::mem::take(&mut *activator.shared.pending_pokes.stats.lock());
    if !stats.is_empty() {
        activator.shared.stats.send(StatBatch { at: clock::now(), stats, poke: true });
    }
}

fn to_stat(activator: &Activator, report: &MeterReport) -> Stat {
    Stat {
        pod_name: activator.shared.config.pod_name.clone(),
        average_concurrency: report.average_concurrency,
        average_proxied_concurrency: 0.0,
        request_count: report.request_count,
        proxied_request_count: 0.0,
    }
}
