//! Tracks the revisions that had requests in the last second. A report visits only these, because most revisions are
//! idle. Each revision has a *listed* flag that says whether it is in the list, so that adding needs no search.

use crate::revision::Revision;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct Tracked {
    revisions: Mutex<Vec<Arc<Revision>>>,
    added: Notify,
}

/// Whether a revision needs further reports.
#[derive(PartialEq, Eq)]
pub(crate) enum Activity {
    Busy,
    Idle,
}

impl Tracked {
    /// Tracks a revision that has its first request after being idle, unless it is tracked already.
    pub(crate) fn add(&self, revision: &Arc<Revision>) {
        {
            let mut revisions = self.revisions.lock();
            let is_new = revision.mark_listed();
            if !is_new {
                return;
            }
            revisions.push(revision.clone());
        }
        self.added.notify_one();
    }

    /// Returns the revisions that are tracked now.
    pub(crate) fn all(&self) -> Vec<Arc<Revision>> {
        self.revisions.lock().clone()
    }

    /// Calls `visit` on each revision, and stops tracking the idle ones. Returns whether any revision is left.
    ///
    /// Only one task may call this method, because it keeps indexes while the list is unlocked.
    pub(crate) fn visit_and_prune(&self, mut visit: impl FnMut(&Revision) -> Activity) -> bool {
        let visited = self.all();
        let mut idle_indexes = Vec::new();
        for (index, revision) in visited.iter().enumerate() {
            if visit(revision) == Activity::Idle {
                idle_indexes.push(index);
            }
        }
        let mut revisions = self.revisions.lock();
        // The indexes stay valid, because `add` only appends and this loop removes from the back.
        for index in idle_indexes.into_iter().rev() {
            // A revision stays if a request has arrived since the visit. A request after this check is not missed
            // either, because its `add` waits for the lock and then lists the revision again.
            if revisions[index].may_have_report() {
                continue;
            }
            let was_listed = revisions[index].clear_listed();
            if was_listed {
                revisions.swap_remove(index);
            }
        }
        !revisions.is_empty()
    }

    /// Resolves once a revision has been added since the last call.
    pub(crate) async fn wait_for_addition(&self) {
        self.added.notified().await;
    }
}
