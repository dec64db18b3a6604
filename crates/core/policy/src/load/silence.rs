//! Finds a ready pod that has stopped pushing stats.
//!
//! Kubernetes needs up to a minute to report a lost node, and meanwhile the direct path sends a share of the requests
//! there. The activators notice such a pod within seconds.

use super::reporters::PUSHES;
use model::moment::Moment;
use model::service::{Pod, PodName, SilentPod};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long evaluations must go on finding a pod's stats overdue. One late stat is not enough, and neither is a pause of
/// the autoscaler itself, after which all stats seem overdue once.
const SILENT_AFTER: Duration = Duration::from_secs(3);
/// The same for a pod that has never been heard. Its sidecar may need a DNS cache to expire to find a new autoscaler.
const UNHEARD_AFTER: Duration = Duration::from_secs(45);
/// After this time the silence is worth a condition.
const LASTING_AFTER: Duration = Duration::from_secs(20);

/// What has been heard of a revision's ready pods.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SilentPods {
    pods: BTreeMap<PodName, Heard>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Heard {
    last_push: Option<Moment>,
    /// The first evaluation that has found the next stat overdue.
    missing_since: Option<Moment>,
}

impl Heard {
    fn after(self, last_push: Option<Moment>, now: Moment) -> Heard {
        let heard = if last_push > self.last_push { Heard { last_push, missing_since: None } } else { self };
        let is_overdue = heard.last_push.is_none_or(|at| now.since(at) >= PUSHES);
        Heard { missing_since: heard.missing_since.or(is_overdue.then_some(now)), ..heard }
    }

    fn silent_for(self, now: Moment) -> Option<Duration> {
        let patience = if self.last_push.is_some() { SILENT_AFTER } else { UNHEARD_AFTER };
        Some(now.since(self.missing_since?)).filter(|missing_for| *missing_for >= patience)
    }
}

impl SilentPods {
    /// Call it at each evaluation. `last_push` need only know the pushes since the previous call.
    pub fn update(&mut self, pods: &[Pod], last_push: impl Fn(&Pod) -> Option<Moment>, now: Moment) {
        let before = std::mem::take(&mut self.pods);
        for pod in pods.iter().filter(|pod| pod.takes_requests() && pod.has_sidecar == Some(true)) {
            let heard = before.get(&pod.name).copied().unwrap_or_default();
            self.pods.insert(pod.name.clone(), heard.after(last_push(pod), now));
        }
    }

    /// Returns the pod that has been silent longest.
    pub fn longest(&self, now: Moment) -> Option<SilentPod> {
        let (silent_for, name) =
            self.pods.iter().filter_map(|(name, heard)| Some((heard.silent_for(now)?, name))).max()?;
        Some(SilentPod { name: name.clone(), has_lasted: silent_for >= LASTING_AFTER })
    }
}
