//! Gives each service's container to one pod at a time.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

type Slot = Arc<tokio::sync::Mutex<Previous>>;

/// By project and service.
#[derive(Default)]
pub(super) struct Claims(Mutex<BTreeMap<(String, String), Slot>>);

/// What a service's last pod has left for its next one.
#[derive(Default)]
pub(super) struct Previous {
    released_at: Option<Instant>,
    /// The ID of a container that somebody else seems to have stopped, and when.
    pub(super) stopped_by_other: Option<(String, Instant)>,
}

/// Released when it is dropped.
pub(super) struct Claim(pub(super) OwnedMutexGuard<Previous>);

impl Claims {
    fn slot(&self, project: &str, service: &str) -> Slot {
        self.0.lock().entry((project.to_owned(), service.to_owned())).or_default().clone()
    }

    pub(super) async fn take(&self, project: &str, service: &str) -> Claim {
        Claim(self.slot(project, service).lock_owned().await)
    }

    /// Whether no pod has had the container since then. A listing from before a pod's end may still show its
    /// container as running.
    pub(super) fn is_free_since(&self, project: &str, service: &str, since: Instant) -> bool {
        self.slot(project, service).try_lock().is_ok_and(|previous| previous.released_at.is_none_or(|at| at < since))
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.released_at = Some(Instant::now());
    }
}
