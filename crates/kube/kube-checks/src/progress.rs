//! What the controller remembers of a service between passes.

use k8s_openapi::jiff::Timestamp;
use kube_api::resource::spec::PortRef;
use kube_api::workload::Overruled;
use kube_watch::cluster::pod::PodInfo;
use model::service::Order;
use std::time::{Duration, Instant};

/// A pod that has not begun to terminate this long after a step to zero has been spared, by a failed write or a pause.
const REMOVAL_TIME: Duration = Duration::from_secs(10);

#[derive(Clone, Default)]
pub struct Progress {
    /// The latest order; earlier ones no longer matter.
    pub order: Option<Order>,
    /// Since when the Service has led to the activators alone.
    pub proxied_since: Option<Instant>,
    /// The activator ports that it was last routed with.
    pub ports: Vec<u16>,
    /// Since when the workload is being restored.
    pub releasing_since: Option<Instant>,
    /// Since when the Service has led to the restored pods alone.
    pub released_since: Option<Instant>,
    /// The replicas that the workload is known to have, so that any others are an outside change.
    pub settled_at: Option<i64>,
    pub outside_change: Option<OutsideChange>,
    /// The overruled replicas that a pause has put in force after all.
    pub obeyed: Option<Overruled>,
    /// The injection hash with which a pod has been ready without the sidecar, after pods with it were not.
    pub fallback_helped: Option<String>,
    /// The replicas whose field we have last shared with an applier.
    pub shared_at: Option<i64>,
    /// How many pods from before the adoption it has, and since when.
    pub adopted: Option<(usize, Instant)>,
    /// Since when it has had fewer pods than replicas.
    pub lacking_since: Option<Timestamp>,
    /// Since when an app has served beside a sidecar that is not ready.
    pub stuck_since: Option<Instant>,
    /// What running pods have said on the ports that are not taken over yet.
    pub greetings: Vec<Greeting>,
    /// The UIDs of the pods that a dependency had at its last step to zero, and when that was.
    pub removed: Option<(Vec<String>, Instant)>,
}

/// What a pod speaks on one port.
#[derive(Clone)]
pub struct Greeting {
    pub target: PortRef,
    pub pod_uid: String,
    /// Set unless it is clear-text HTTP.
    pub other_protocol: Option<&'static str>,
}

/// The last change of the replicas by a person or another controller.
#[derive(Clone, Copy)]
pub struct OutsideChange {
    pub to: Overruled,
    pub is_raise: bool,
    /// It has put back at once what we had undone, as only a controller does.
    pub is_repeated: bool,
    /// We have written other replicas since.
    pub is_undone: bool,
}

impl Progress {
    pub fn end_outside_change(&mut self) {
        if let Some(change) = &mut self.outside_change {
            change.is_undone = true;
        }
    }

    /// Whether the pod is on its way out, which the cache may not show yet.
    pub(crate) fn has_removed(&self, pod: &PodInfo, now: Instant) -> bool {
        let recent = self.removed.as_ref().filter(|(_, at)| now.saturating_duration_since(*at) < REMOVAL_TIME);
        recent.is_some_and(|(pods, _)| pods.contains(&pod.uid))
    }
}

/// A service's progress and the clocks. Each plan gets them anew, so that it follows the latest order.
pub struct Latest {
    pub progress: Progress,
    pub now: Instant,
    pub time: Timestamp,
}

impl Latest {
    /// Zero for `None`.
    pub fn elapsed(&self, since: Option<Instant>) -> Duration {
        since.map_or(Duration::ZERO, |since| self.now - since)
    }

    /// Zero once it has passed.
    pub fn time_until(&self, time: Timestamp) -> Duration {
        time.duration_since(self.time).try_into().unwrap_or_default()
    }

    /// Zero for `None`, and for a time that another clock has set in our future.
    pub fn age(&self, since: Option<Timestamp>) -> Duration {
        since.and_then(|since| self.time.duration_since(since).try_into().ok()).unwrap_or_default()
    }
}
