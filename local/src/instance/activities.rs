//! What each pod is doing, as its sidecar tells it.

use model::service::PodName;
use parking_lot::Mutex;
use queue_proxy::activity::Activity;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use supervisor::config::Work;

/// Clones share it. An entry lasts as long as the pod has a sidecar.
#[derive(Clone, Debug, Default)]
pub(crate) struct Activities(Arc<Mutex<BTreeMap<PodName, Entry>>>);

#[derive(Debug)]
struct Entry {
    /// Tells a restarted process, which has no lease yet, from a second sidecar for the same process.
    lease_port: Option<u16>,
    activity: Weak<Activity>,
}

impl Activities {
    /// The activity for a new sidecar.
    pub(crate) fn open(&self, pod: &PodName, lease_port: Option<u16>) -> Arc<Activity> {
        let mut all = self.0.lock();
        all.retain(|_, entry| entry.activity.strong_count() > 0);
        let same_process = all.get(pod).filter(|entry| entry.lease_port == lease_port);
        let activity = same_process.and_then(|entry| entry.activity.upgrade()).unwrap_or_default();
        all.insert(pod.clone(), Entry { lease_port, activity: Arc::downgrade(&activity) });
        activity
    }

    /// `None` for a worker, and for a pod without a process.
    pub(crate) fn of(&self, pod: &PodName) -> Option<Arc<Activity>> {
        self.0.lock().get(pod)?.activity.upgrade()
    }
}

impl supervisor::config::Activity for Activities {
    fn work(&self, pod: &PodName) -> Work {
        match self.of(pod) {
            Some(activity) if activity.requests() > 0 || activity.has_lease() => Work::Finite,
            Some(activity) if activity.endless() > 0 || activity.is_busy() => Work::Endless,
            _ => Work::None,
        }
    }
}
