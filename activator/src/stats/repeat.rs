//! Repeats the poke that asks the autoscaler to wake a revision at zero, because a poke may be lost.
//!
//! The pokes go on, with backoff, until a pod appears or the platform reports why none can.

use crate::Activator;
use crate::stats::report;
use model::revision::RevisionId;
use model::service::{ServiceView, Snapshot};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// How often the revisions are checked. A revision's delay between pokes starts at this value and doubles with each
/// poke.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// The longest delay between two pokes for one revision.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// The backoff of one revision's pokes.
struct Backoff {
    next_poke_at: Instant,
    delay: Duration,
}

/// Sends all pokes that are due in one message. The task sleeps while no request is queued at zero.
pub(crate) async fn run(activator: Activator, snapshots: watch::Receiver<Arc<Snapshot>>) {
    let mut backoffs: HashMap<RevisionId, Backoff> = HashMap::new();
    loop {
        if backoffs.is_empty() {
            activator.shared.waits.notified().await;
        }
        tokio::time::sleep(CHECK_EVERY).await;
        let snapshot = snapshots.borrow().clone();
        let now = Instant::now();
        let revisions = revisions_to_wake(&activator, &snapshot);
        backoffs.retain(|revision, _| revisions.contains(revision));
        let mut due = Vec::new();
        for revision in revisions {
            let backoff = backoffs.entry(revision.clone()).or_insert(Backoff { next_poke_at: now, delay: CHECK_EVERY });
            if backoff.next_poke_at <= now {
                backoff.delay = (backoff.delay * 2).min(DELAY_MAX);
                backoff.next_poke_at = now + backoff.delay;
                due.push(revision);
            }
        }
        if !due.is_empty() {
            report::poke_again(&activator, due);
        }
    }
}

/// Returns the revisions that have queued requests, but for which `snapshot` shows no effect of a poke.
fn revisions_to_wake(activator: &Activator, snapshot: &Snapshot) -> HashSet<RevisionId> {
    // A revision with a queued request is always tracked, so the others need no check.
    let tracked = activator.shared.tracked.all();
    tracked
        .into_iter()
        .filter(|revision| revision.has_queued_requests())
        .map(|revision| revision.id.clone())
        .filter(|id| !snapshot.revisions.get(id).is_some_and(|view| has_ordered_pod(view)))
        .collect()
}

/// Returns whether a pod has been ordered: it exists, waits for room, or has failed to start.
fn has_ordered_pod(view: &ServiceView) -> bool {
    let has_pod = view.pods.iter().any(|pod| !pod.is_leaving());
    let waits_for_room = view.over_limit > 0;
    let has_failed = view.start_failure.is_some();
    has_pod || waits_for_room || has_failed
}
