//! The revisions with requests in the last second. A tick visits only these, since most are idle.

use crate::revision::Revision;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct Tracked {
    revisions: Mutex<Vec<Arc<Revision>>>,
    added: Notify,
}

impl Tracked {
    /// A revision has its first request after idleness.
    pub(crate) fn add(&self, revision: &Arc<Revision>) {
        {
            let mut revisions = self.revisions.lock();
            if !revision.list() {
                return;
            }
            revisions.push(revision.clone());
        }
        self.added.notify_one();
    }

    /// Those that are tracked now.
    pub(crate) fn all(&self) -> Vec<Arc<Revision>> {
        self.revisions.lock().clone()
    }

    /// Visits each revision and drops the idle ones; false if none is left. Only one task may call it.
    pub(crate) fn visit(&self, mut is_busy: impl FnMut(&Revision) -> bool) -> bool {
        let all = self.all();
        let idle: Vec<usize> = (0..all.len()).filter(|at| !is_busy(&all[*at])).collect();
        let mut revisions = self.revisions.lock();
        // New entries are at the end. Going backwards keeps the remaining indexes valid.
        for at in idle.into_iter().rev() {
            // `add` takes the same lock, so a revision with a new request either stays or is added
            // again.
            if !revisions[at].is_reported() && revisions[at].unlist() {
                revisions.swap_remove(at);
            }
        }
        !revisions.is_empty()
    }

    /// Resolves once a revision has been added since the last call.
    pub(crate) async fn some(&self) {
        self.added.notified().await;
    }
}
