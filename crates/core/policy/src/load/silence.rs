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
/// The same for a pod that was ready before we began to listen, and has not been heard. Its sidecar may need a DNS cache
/// to expire to find a new autoscaler.
const UNHEARD_AFTER: Duration = Duration::from_secs(45);
/// After this time the silence is worth a condition.
const LASTING_AFTER: Duration = Duration::from_secs(20);

/// What has been heard of a revision's ready pods.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SilentPods {
    pods: BTreeMap<PodName, Heard>,
    has_begun: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Heard {
    last_push: Option<Moment>,
    /// The first evaluation that has found the next stat overdue.
    missing_since: Option<Moment>,
    /// It was ready at the first evaluation, and has not been heard.
    may_miss_us: bool,
}

impl Heard {
    fn after(self, last_push: Option<Moment>, now: Moment) -> Heard {
        let heard = if last_push > self.last_push { Heard { last_push, ..Heard::default() } } else { self };
        let is_overdue = heard.last_push.is_none_or(|at| now.since(at) >= PUSHES);
        Heard { missing_since: heard.missing_since.or(is_overdue.then_some(now)), ..heard }
    }

    fn silent_for(self, now: Moment) -> Option<Duration> {
        let patience = if self.may_miss_us { UNHEARD_AFTER } else { SILENT_AFTER };
        Some(now.since(self.missing_since?)).filter(|missing_for| *missing_for >= patience)
    }
}

impl SilentPods {
    /// Call it at each evaluation. `last_push` need only know the pushes since the previous call.
    pub fn update(&mut self, pods: &[Pod], last_push: impl Fn(&Pod) -> Option<Moment>, now: Moment) {
        let before = std::mem::take(&mut self.pods);
        let new = Heard { may_miss_us: !std::mem::replace(&mut self.has_begun, true), ..Heard::default() };
        for pod in pods.iter().filter(|pod| pod.takes_requests() && pod.has_sidecar == Some(true)) {
            let heard = before.get(&pod.name).copied().unwrap_or(new);
            self.pods.insert(pod.name.clone(), heard.after(last_push(pod), now));
        }
    }

    /// Returns the pod that has been silent longest, or else one whose first stat is awaited.
    pub fn longest(&self, now: Moment) -> Option<SilentPod> {
        let silent = self.pods.iter().filter_map(|(name, heard)| Some((heard.silent_for(now)?, name))).max();
        if let Some((silent_for, name)) = silent {
            return Some(SilentPod { name: name.clone(), has_lasted: silent_for >= LASTING_AFTER, is_awaited: false });
        }
        let (name, _) = self.pods.iter().find(|(_, heard)| heard.last_push.is_none())?;
        Some(SilentPod { name: name.clone(), has_lasted: false, is_awaited: true })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::service::PodState;

    #[test]
    fn an_unheard_pod_is_awaited_briefly_unless_it_may_not_know_of_us() {
        let at = |second: i64| Moment::from_unix_millis(second * 1000);
        let address = ([127, 0, 0, 1], 1).into();
        let pods = [Pod { has_sidecar: Some(true), ..Pod::new("web-0".into(), address, PodState::Ready, at(0)) }];
        for (ready_from, awaited_until) in [(0, 45), (10, 13)] {
            let mut silent = SilentPods::default();
            for second in 0..60 {
                silent.update(if second < ready_from { &[] } else { &pods }, |_| None, at(second));
                let expected = (second >= ready_from).then_some(second < awaited_until);
                assert_eq!(silent.longest(at(second)).map(|pod| pod.is_awaited), expected, "{second}");
            }
        }
    }
}
