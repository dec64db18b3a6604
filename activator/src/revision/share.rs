//! Computes this activator's share of a revision's ready pods.
//!
//! Activators do not coordinate, so the share depends on who enforces a pod's concurrency limit:
//!
//! - Zeroscale's sidecar hands back what it cannot serve, so every activator uses the pod.
//! - Knative's sidecar would queue the excess, so such pods are divided among the activators.
//! - Without a sidecar nothing enforces the limit, so every activator uses the pod up to a part of the limit.
//! - Behind a cluster IP the pods cannot be told apart, so each activator gets a part of all their slots.
//!
//! [`policy::sharding::assign`] has the arithmetic for pods with a sidecar.

use crate::revision::condition::Condition;
use crate::revision::pods::Pod;
use model::compat::Compat;
use model::service::PodName;
use policy::discovery::backends::{Backends, Destination};
use policy::discovery::endpoints::Place;
use policy::sharding::assign::{CAPACITY_MAX, Plan, Target, plan};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The pods that the platform lists, by address.
pub(crate) type KnownPods = BTreeMap<Destination, Arc<Pod>>;

/// The pods that this activator sends requests to.
pub(crate) struct Share {
    /// The pods, in order of preference.
    pub(crate) pods: Vec<Arc<Pod>>,
    /// The number of concurrent requests that this activator may send to each pod; `None` is unlimited.
    pub(crate) limit: Option<u32>,
}

/// Returns the share of the healthy `backends` for the activator at `place`.
///
/// `container_concurrency` is the limit per pod for all activators together, where 0 is unlimited. `service_name`
/// becomes the pod name of a cluster IP.
pub(crate) fn compute(
    container_concurrency: u32,
    backends: &Backends,
    place: Place,
    compat: Compat,
    known: &KnownPods,
    service_name: &PodName,
) -> Share {
    let has_unenforced_limit = container_concurrency > 0 && known.values().any(|pod| !pod.condition.has_sidecar());
    if has_unenforced_limit && let Backends::Pods(addresses) = backends {
        return Share { pods: pods_at(addresses, known), limit: Some(divide_limit(container_concurrency, place)) };
    }

    let Plan { to: target, capacity } =
        plan(container_concurrency, backends, place, |address| hands_back(address, known, compat));
    match target {
        Target::Pods { pods: mut addresses, limit: pod_limit } => {
            if compat == Compat::Better && place.activators > 1 {
                addresses = assigned_first(addresses, container_concurrency, backends, place);
            }
            Share { pods: pods_at(&addresses, known), limit: pod_limit }
        }
        Target::ClusterIp(address) => {
            let pods = match address.parse() {
                Ok(address) => vec![Pod::new(service_name.clone(), address, Condition::for_cluster_ip())],
                Err(_) => Vec::new(),
            };
            // The capacity is checked too, because even without a concurrency limit it is 0 while no pod is ready.
            let is_unlimited = container_concurrency == 0 && capacity >= CAPACITY_MAX;
            Share { pods, limit: if is_unlimited { None } else { Some(capacity) } }
        }
    }
}

/// Returns whether the pod at `address` hands back requests that it cannot serve. Strict mode does not use handbacks.
fn hands_back(address: &Destination, known: &KnownPods, compat: Compat) -> bool {
    compat == Compat::Better && known.get(address).is_some_and(|pod| pod.condition.has_zeroscale_sidecar())
}

fn pods_at<'a>(addresses: impl IntoIterator<Item = &'a Destination>, known: &KnownPods) -> Vec<Arc<Pod>> {
    addresses.into_iter().filter_map(|address| known.get(address)).cloned().collect()
}

/// Returns this activator's part of a pod's concurrency limit.
///
/// The parts of all activators add up to the limit, except that each activator gets at least one slot.
fn divide_limit(limit: u32, place: Place) -> u32 {
    let activators = place.activators.max(1);
    // The first activators get one slot of the remainder each.
    let gets_extra_slot = place.index.is_some_and(|index| index < limit % activators);
    let part = limit / activators + u32::from(gets_extra_slot);
    part.max(1)
}

/// Reorders `addresses` so that the activators prefer different pods. The pods that come first are those that this
/// activator would get if no pod handed requests back, and so all pods had to be divided.
fn assigned_first(addresses: Vec<Destination>, limit: u32, backends: &Backends, place: Place) -> Vec<Destination> {
    let plan_without_sharing = plan(limit, backends, place, |_| false);
    let Target::Pods { pods: assigned, .. } = plan_without_sharing.to else { return addresses };
    let (mut ordered, others): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| assigned.binary_search(address).is_ok());
    ordered.extend(others);
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(count: usize, ours: &[usize]) -> KnownPods {
        let pod = |n: usize| {
            let address: std::net::SocketAddr = ([10, 0, 0, n as u8], 8012).into();
            let condition =
                if ours.contains(&n) { Condition::with_zeroscale_sidecar() } else { Condition::with_unknown_sidecar() };
            (Destination::from(address.to_string()), Pod::new(format!("pod-{n}").into(), address, condition))
        };
        (1..=count).map(pod).collect()
    }

    fn names(share: &Share) -> Vec<&str> {
        share.pods.iter().map(|pod| &*pod.name).collect()
    }

    const SECOND: Place = Place { activators: 2, index: Some(1), left: false };

    #[test]
    fn knative_pods_are_sharded_and_ours_are_shared_with_assigned_ones_first() {
        let share = |ours: &[usize], compat| {
            let known = known(4, ours);
            let backends = Backends::Pods(known.keys().cloned().collect());
            names(&compute(2, &backends, SECOND, compat, &known, &"all".into())).join(" ")
        };
        assert_eq!(share(&[], Compat::Better), "pod-3 pod-4");
        assert_eq!(share(&[1], Compat::Better), "pod-3 pod-4 pod-1");
        assert_eq!(share(&[1, 2, 3, 4], Compat::Better), "pod-3 pod-4 pod-1 pod-2");
        assert_eq!(share(&[1, 2, 3, 4], Compat::Strict), "pod-3 pod-4");
    }

    #[test]
    fn a_cluster_ip_gets_a_share_of_all_slots_or_no_limit() {
        let known = known(3, &[]);
        let of = |limit, ready: usize| {
            let ready = known.keys().take(ready).cloned().collect();
            let backends = Backends::ClusterIp { address: "172.16.0.9:80".into(), ready };
            let share = compute(limit, &backends, SECOND, Compat::Better, &known, &"all".into());
            assert_eq!(names(&share), ["all"]);
            share.limit
        };
        assert_eq!([of(4, 3), of(4, 0), of(0, 3), of(0, 0)], [Some(6), Some(0), None, Some(0)]);
    }
}
