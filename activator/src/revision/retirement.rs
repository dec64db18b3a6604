//! Publishes the removed pods that still serve requests, so that the platform does not stop them yet.

use model::service::{Holding, PodName};
use parking_lot::Mutex;
use policy::admission::admit::PodKey;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// A revision's number and a pod's key. The key alone is unique only within its revision.
type PodId = (u64, PodKey);

/// The removed pods of all revisions that still serve requests.
pub(crate) struct Retirement {
    state: Mutex<State>,
}

struct State {
    /// The version of the latest snapshot that has been applied.
    version: u64,
    pods: BTreeMap<PodId, PodName>,
    sender: watch::Sender<Arc<Holding>>,
}

impl Retirement {
    pub(crate) fn new(sender: watch::Sender<Arc<Holding>>) -> Arc<Retirement> {
        Arc::new(Retirement { state: Mutex::new(State { version: 0, pods: BTreeMap::new(), sender }) })
    }

    /// Records a pod that is about to be removed.
    pub(crate) fn begin(&self, revision: u64, pod: PodKey, name: PodName) {
        self.state.lock().pods.insert((revision, pod), name);
    }

    /// Releases a removed pod, because it has no request in flight any more.
    pub(crate) fn end(&self, revision: u64, pod: PodKey) {
        let mut state = self.state.lock();
        if state.pods.remove(&(revision, pod)).is_some() {
            state.publish();
        }
    }

    /// Records that the snapshot `version` has been applied, and publishes the removed pods that are still in use.
    pub(crate) fn applied(&self, version: u64) {
        let mut state = self.state.lock();
        state.version = version;
        state.publish();
    }
}

impl State {
    fn publish(&self) {
        let pods = self.pods.values().cloned().collect();
        self.sender.send_replace(Arc::new(Holding { version: self.version, pods }));
    }
}
