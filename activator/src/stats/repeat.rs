//! Repeats a poke at zero until a pod appears or the platform reports why none can: a poke may be lost.

use crate::Activator;
use crate::stats::report;
use model::revision::RevisionId;
use model::service::{ServiceView, Snapshot};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The first pause; it doubles up to [`PAUSE_MAX`].
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A revision's next poke.
struct Due {
    at: Instant,
    pause: Duration,
}

/// Sends all due pokes in one message, and sleeps while nothing is queued at zero.
pub(crate) async fn run(activator: Activator, world: watch::Receiver<Arc<Snapshot>>) {
    let mut pending: HashMap<RevisionId, Due> = HashMap::new();
    loop {
        if pending.is_empty() {
            activator.shared.waits.notified().await;
        }
        tokio::time::sleep(PAUSE).await;
        let snapshot = world.borrow().clone();
        let now = Instant::now();
        // A queued request is counted, so its revision is tracked.
        let waiting: HashSet<RevisionId> = activator
            .shared
            .tracked
            .all()
            .into_iter()
            .filter(|revision| revision.is_waited_for())
            .map(|revision| revision.id.clone())
            .filter(|id| snapshot.revisions.get(id).is_none_or(|view| shows_no_reaction(view)))
            .collect();
        pending.retain(|revision, _| waiting.contains(revision));
        let mut again = Vec::new();
        for revision in waiting {
            let due = pending.entry(revision.clone()).or_insert(Due { at: now, pause: PAUSE });
            if due.at <= now {
                due.pause = (due.pause * 2).min(PAUSE_MAX);
                due.at = now + due.pause;
                again.push(revision);
            }
        }
        if !again.is_empty() {
            report::poke_again(&activator, again);
        }
    }
}

/// Nothing shows that a pod is wanted.
fn shows_no_reaction(view: &ServiceView) -> bool {
    let made = view.pods.iter().any(|pod| !pod.is_leaving());
    !made && view.over_limit == 0 && view.trouble.is_none()
}
