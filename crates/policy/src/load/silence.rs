//! Finds a ready pod that has stopped pushing stats.
//!
//! Kubernetes needs up to a minute to report a lost node, and meanwhile the direct path sends a share of the requests
//! there. The activators notice such a pod within seconds.

use super::reporters::PUSHES;
use model::moment::Moment;
use model::service::{Pod, SilentPod};
use model::world::PodName;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long evaluations must go on finding a pod's stats overdue. One late stat is not enough, and neither is a pause of
/// the autoscaler itself, after which all stats seem overdue once.
const SILENT_AFTER: Duration = Duration::from_secs(3);
/// The same for a pod that has never been heard. Its sidecar may need a DNS cache to expire to find a new autoscaler.
const UNHEARD_AFTER: Duration = Duration::from_secs(45);
/// After this time the silence is worth a condition.
const LASTING_AFTER: Duration = Duration::from_secs(20);

/// Since when the stats of a revision's pods have been missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SilentPods {
    missing_since: BTreeMap<PodName, Moment>,
}

impl SilentPods {
    /// Call it at each evaluation. Returns the silent pod whose stats have been missing longest.
    pub fn update(
        &mut self,
        pods: &[Pod],
        last_push: impl Fn(&Pod) -> Option<Moment>,
        now: Moment,
    ) -> Option<SilentPod> {
        let before = std::mem::take(&mut self.missing_since);
        let mut longest: Option<(&PodName, Duration)> = None;
        for pod in pods.iter().filter(|pod| pod.takes_requests() && pod.has_sidecar == Some(true)) {
            let last_push = last_push(pod);
            let patience = match last_push {
                Some(at) if now.since(at) < PUSHES => continue,
                Some(_) => SILENT_AFTER,
                None => UNHEARD_AFTER,
            };
            // A stat between two evaluations has ended the earlier gap.
            let since = before.get(&pod.name).copied().filter(|since| Some(*since) > last_push).unwrap_or(now);
            self.missing_since.insert(pod.name.clone(), since);
            let missing_for = now.since(since);
            if missing_for >= patience && longest.is_none_or(|(_, other)| missing_for > other) {
                longest = Some((&pod.name, missing_for));
            }
        }
        longest.map(|(name, missing_for)| SilentPod { name: name.clone(), has_lasted: missing_for >= LASTING_AFTER })
    }
}
