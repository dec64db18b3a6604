//! Publishes the removed pods that still serve requests, so that the platform does not stop them yet.

use model::world::{Holding, PodName};
use parking_lot::Mutex;
use policy::admission::admit::PodKey;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// A revision's number and a key, which is unique only within that revision.
type PodId = (u64, PodKey);

/// Shared by all revisions.
pub(crate) struct Retirement {
    state: Mutex<State>,
}

struct State {
    version: u64,
    pods: BTreeMap<PodId, PodName>,
    out: watch::Sender<Arc<Holding>>,
}

impl Retirement {
    pub(crate) fn new(out: watch::Sender<Arc<Holding>>) -> Arc<Retirement> {
        Arc::new(Retirement { state: Mutex::new(State { version: 0, pods: BTreeMap::new(), out }) })
    }

    /// Records a pod that is about to be removed.
    pub(crate) fn begin(&self, revision: u64, pod: PodKey, name: PodName) {
        self.state.lock().pods.insert((revision, pod), name);
    }

    /// The pod's last request has ended, or it had none.
    pub(crate) fn end(&self, revision: u64, pod: PodKey) {
        let mut state = self.state.lock();
        if state.pods.remove(&(revision, pod)).is_some() {
            state.publish();
        }
    }

    /// Snapshot `version` has been applied.
    pub(crate) fn applied(&self, version: u64) {
        let mut state = self.state.lock();
        state.version = version;
        state.publish();
    }
}

impl State {
    fn publish(&self) {
        let pods = self.pods.values().cloned().collect();
        self.out.send_replace(Arc::new(Holding { version: self.version, pods }));
    }
}
