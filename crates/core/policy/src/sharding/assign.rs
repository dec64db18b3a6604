//! Divides a revision's pods and their capacity among activators.
//!
//! Activators do not coordinate: each derives its share from the same pod list and activator order.
//! Default and strict mode both use Knative's algorithm exactly, because Knative's activators may
//! run beside ours. A sidecar that supports *handback* returns a request for which it has no free
//! slot, so its pod needs no dividing and is shared by all activators.
//!
//! With more activators than pods, several activators share a pod, and each uses the pod's full
//! concurrency limit. Dividing a limit of 1 would leave slots idle while requests wait, and the
//! sidecar enforces the limit anyway.

use crate::discovery::backends::{Backends, Destination};
use crate::discovery::endpoints::Place;
use std::ops::Range;

/// The largest capacity, which also means unlimited.
pub const CAPACITY_MAX: u32 = i32::MAX as u32;

/// The upstreams and concurrency that one activator may use for a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The pods or the cluster IP.
    pub to: Target,
    /// Total concurrent requests: 0 queues everything, and [`CAPACITY_MAX`] is unlimited.
    pub capacity: u32,
}

/// The destinations of a [`Plan`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// Pods that are addressed directly.
    Pods {
        /// The pods, in load-balancing order.
        pods: Vec<Destination>,
        /// The concurrency limit per pod; `None` is unlimited.
        limit: Option<u32>,
    },
    /// All pods behind one address.
    ClusterIp(Destination),
}

/// Returns the plan of one activator. `place` is its position among the revision's activators, and `limit` is the
/// concurrency limit per pod (0 is unlimited).
///
/// `hands_back` returns whether a pod's sidecar supports handback. In strict mode it always returns false.
pub fn plan(limit: u32, backends: &Backends, place: Place, hands_back: impl Fn(&Destination) -> bool) -> Plan {
    let limit = if limit == 0 { None } else { Some(limit) };
    match backends {
        Backends::Pods(all_pods) => {
            let share = Share::new(limit, all_pods.len(), place);
            let mut pods = Vec::new();
            for (position, pod) in all_pods.iter().enumerate() {
                if share.contains(position) || hands_back(pod) {
                    pods.push(pod.clone());
                }
            }
            let usable_limit = limit.map(|limit| usable_pod_limit(limit, place));
            // The pods have been divided already, so their slots are not divided again.
            let capacity = capacity_per_activator(usable_limit, pods.len(), 1);
            Plan { to: Target::Pods { pods, limit: usable_limit }, capacity }
        }
        Backends::ClusterIp { address, ready } => {
            let capacity = capacity_per_activator(limit, ready.len(), place.activators);
            Plan { to: Target::ClusterIp(address.clone()), capacity }
        }
    }
}

/// Returns how much of a pod's limit this activator may use. An activator that has left the request path takes only a
/// fraction, because the other activators use the rest.
fn usable_pod_limit(limit: u32, place: Place) -> u32 {
    let has_left_path = place.left;
    if has_left_path { (limit / place.activators.max(1)).max(1) } else { limit }
}

/// Divides the slots of `pods` pods evenly among `activators`. Each activator gets at least one slot if there is a pod.
fn capacity_per_activator(limit: Option<u32>, pods: usize, activators: u32) -> u32 {
    if pods == 0 {
        return 0;
    }
    let Some(limit) = limit else { return CAPACITY_MAX };
    let pods = u64::try_from(pods).unwrap_or(u64::MAX);
    let slots = pods.saturating_mul(u64::from(limit));
    let per_activator = (slots / u64::from(activators.max(1))).max(1);
    u32::try_from(per_activator).unwrap_or(CAPACITY_MAX).min(CAPACITY_MAX)
}

/// The positions in the pod list that belong to one activator.
///
/// Each activator gets a range of equal length. The pods that remain at the end of the list go to the first activators,
/// one each.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Share {
    range: Range<usize>,
    /// The position of the activator's pod from the remainder, if it gets one.
    extra: Option<usize>,
}

impl Share {
    /// Returns the share of the activator at `place`. It gets all pods if they have no concurrency limit, or if its
    /// own position is unknown.
    fn new(limit: Option<u32>, pods: usize, place: Place) -> Share {
        let all_pods = Share { range: 0..pods, extra: None };
        let Some(index) = place.index else { return all_pods };
        let index = index as usize;
        let activators = place.activators as usize;
        let needs_dividing = limit.is_some() && pods > 1 && activators > 1;
        if !needs_dividing || index >= activators {
            return all_pods;
        }
        if activators > pods {
            let position = index % pods;
            return Share { range: position..position + 1, extra: None };
        }
        let per_activator = pods / activators;
        let remainder = pods % activators;
        let start = index * per_activator;
        let extra = if index < remainder { Some(pods - remainder + index) } else { None };
        Share { range: start..start + per_activator, extra }
    }

    fn contains(&self, position: usize) -> bool {
        self.range.contains(&position) || self.extra == Some(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn pods(count: usize) -> BTreeSet<Destination> {
        (1..=count).map(|n| format!("10.0.0.{n}:8012").into()).collect()
    }

    fn at(activators: u32, index: u32) -> Place {
        Place { activators, index: Some(index), left: false }
    }

    fn assigned(plan: Plan) -> Vec<Destination> {
        match plan.to {
            Target::Pods { pods, .. } => pods,
            Target::ClusterIp(_) => panic!("no cluster IP was given"),
        }
    }

    fn share(limit: u32, count: usize, place: Place) -> Vec<Destination> {
        assigned(plan(limit, &Backends::Pods(pods(count)), place, |_| false))
    }

    #[test]
    fn shares_cover_all_pods_once_and_differ_by_one_at_most() {
        for count in 2..30 {
            for activators in 1..=count as u32 {
                let shares: Vec<_> = (0..activators).map(|index| share(3, count, at(activators, index))).collect();
                let union: BTreeSet<Destination> = shares.iter().flatten().cloned().collect();
                assert_eq!(union, pods(count));
                assert_eq!(shares.iter().map(Vec::len).sum::<usize>(), count, "no pod is shared");
                let sizes = shares.iter().map(Vec::len);
                assert!(sizes.clone().max().unwrap() - sizes.min().unwrap() <= 1);
            }
        }
    }

    #[test]
    fn with_more_activators_than_pods_each_has_one() {
        let first = share(2, 3, at(7, 0));
        assert_eq!((first.len(), &first), (1, &share(2, 3, at(7, 3))));
        assert_eq!(share(2, 3, at(7, 5)), ["10.0.0.3:8012".into()]);
    }

    #[test]
    fn an_activator_uses_all_pods_without_a_limit_or_a_known_position() {
        assert_eq!(share(0, 5, at(3, 1)).len(), 5);
        assert_eq!(share(2, 5, Place { activators: 3, ..Place::default() }).len(), 5);
        assert_eq!(share(2, 5, Place::default()).len(), 5);
        assert_eq!(share(2, 1, at(3, 1)).len(), 1);
    }

    #[test]
    fn pods_are_in_the_order_of_their_text() {
        let plan = plan(0, &Backends::Pods(pods(10)), Place::default(), |_| false);
        assert_eq!(assigned(plan)[..3], ["10.0.0.10:8012".into(), "10.0.0.1:8012".into(), "10.0.0.2:8012".into()]);
    }

    #[test]
    fn a_pod_that_hands_back_is_shared_by_all_activators() {
        let ours: Destination = "10.0.0.1:8012".into();
        for index in 0..2 {
            let plan = plan(2, &Backends::Pods(pods(4)), at(2, index), |pod| *pod == ours);
            assert_eq!(plan.capacity, if index == 0 { 4 } else { 6 });
            assert!(assigned(plan).contains(&ours));
        }
    }

    #[test]
    fn the_capacity_is_that_of_the_own_pods_or_a_part_of_the_cluster_ips() {
        let cluster_ip = |count| Backends::ClusterIp { address: "172.16.0.9:80".into(), ready: pods(count) };
        let capacity = |limit, backends: &Backends, place| plan(limit, backends, place, |_| false).capacity;
        assert_eq!(capacity(10, &Backends::Pods(pods(5)), at(2, 0)), 30);
        assert_eq!(capacity(10, &cluster_ip(5), at(2, 0)), 25);
        assert_eq!(capacity(1, &cluster_ip(2), at(5, 4)), 1, "at least one");
        assert_eq!(capacity(1, &cluster_ip(2), Place::default()), 2);
        for nothing in [Backends::default(), cluster_ip(0)] {
            assert_eq!(capacity(0, &nothing, at(2, 0)), 0);
            assert_eq!(capacity(7, &nothing, at(2, 0)), 0);
        }
        assert_eq!(capacity(0, &cluster_ip(1), at(2, 0)), CAPACITY_MAX);
        assert_eq!(capacity(u32::MAX, &Backends::Pods(pods(5)), at(2, 0)), CAPACITY_MAX);
    }

    #[test]
    fn one_that_left_the_path_has_a_little_of_each_pod() {
        let left = Place { activators: 3, index: None, left: true };
        let of = |limit| plan(limit, &Backends::Pods(pods(4)), left, |_| false);
        assert_eq!(of(10).capacity, 12);
        assert_eq!(of(2).capacity, 4, "at least one each");
        assert!(matches!(of(0).to, Target::Pods { limit: None, .. }));
    }
}
