//! Replaces the *adopted pods*, which served before their Service was taken over. No I/O.
//!
//! Connections from that time still lead straight to the app, and nothing tells whether they are in use. So such a
//! pod goes only once another can take its clients, whose new connections are then counted.
//!
//! The adopted pods go one at a time. A spare pod starts, one adopted pod is removed, and a stable window passes in
//! which the load of its clients shows.
//!
//! A single pod that may get no spare goes to sleep instead. Its clients' new requests are held, and wake the next pod.

use super::phase::Steady;
use super::plan::{PROXY_DELAY, Plan, SLOW_POLL};
use kube_api::name::Name;
use kube_api::resource::status::AdoptedPods;
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;
use kube_watch::cluster::pod::PodInfo;
use std::sync::Arc;
use std::time::Duration;

/// A pod that comes with its ScaledService may be ready a moment before the takeover, and has no clients yet.
const SERVED_MIN: Duration = Duration::from_secs(10);

/// The replicas that the workload must have while its adopted pods are replaced.
pub(super) struct Hold {
    pub(super) replicas: i64,
    /// The adopted pod that is to go now.
    pub(super) removed: Option<Name>,
}

/// Returns `status.adoptedPods`, or `None` once those pods are gone and the load that they had is counted.
pub(super) fn next(inputs: &Inputs<'_>, latest: &Latest) -> Option<AdoptedPods> {
    let status = &inputs.scaled.status;
    match Steady::of(status) {
        // A worker has no Service, so its pods have no clients.
        Steady::NotAdopted | Steady::Worker => None,
        // The set of adopted pods follows the serving pods until the takeover, and is fixed from then on.
        Steady::TakingOver(_) => with_clients(inputs, latest),
        Steady::Routed => {
            let stored = status.adopted_pods.as_ref()?;
            let pods = inputs.adopted_pods(Some(stored));
            if pods.is_empty() && is_settled(inputs, latest, &pods) { None } else { Some(stored.clone()) }
        }
    }
}

/// Describes the pods that may have clients already, or returns `None` if there are none.
fn with_clients(inputs: &Inputs<'_>, latest: &Latest) -> Option<AdoptedPods> {
    let object_created = inputs.object.metadata.creation_timestamp.as_ref().map(|time| time.0);
    let has_served = |pod: &&Arc<PodInfo>| {
        let ready_since = pod.resources.ready_since();
        pod.is_serving() && (ready_since <= object_created || latest.age(ready_since) >= SERVED_MIN)
    };
    let created: Vec<_> = inputs.pods.all.iter().filter(has_served).filter_map(|pod| pod.created).collect();
    Some(AdoptedPods { count: created.len() as i64, created_until: created.iter().max()?.to_string() })
}

/// Whether the clients of the last adopted pod that went have been counted for a whole window.
fn is_settled(inputs: &Inputs<'_>, latest: &Latest, pods: &[&Arc<PodInfo>]) -> bool {
    let window = inputs.scaled.settings.revision.scale.stable_window;
    let is_unchanged =
        latest.progress.adopted.is_some_and(|(count, since)| count == pods.len() && latest.now - since >= window);
    is_unchanged && pods.iter().all(|pod| !pod.terminating)
}

/// Remembers since when the number of adopted pods is unchanged.
pub(super) fn remember_count(inputs: &Inputs<'_>, latest: &Latest, plan: &mut Plan) {
    let Some(adopted) = next(inputs, latest) else { return };
    let count = inputs.adopted_pods(Some(&adopted)).len();
    plan.remember(move |progress, now| {
        if progress.adopted.is_none_or(|(earlier_count, _)| earlier_count != count) {
            progress.adopted = Some((count, now));
        }
    });
}

/// No watch reports that the stable window or `PROXY_DELAY` has passed, so we poll.
pub(super) fn recheck_after(inputs: &Inputs<'_>, latest: &Latest) -> Option<Duration> {
    let pods = inputs.adopted_pods(Some(&next(inputs, latest)?));
    let has_new_pod = inputs.pods.live().any(|pod| pod.is_serving() && !is_known_as_ready(latest, pod));
    (!is_settled(inputs, latest, &pods) || has_new_pod).then_some(SLOW_POLL)
}

/// Whether the pod has been ready for long enough that its ReplicaSet knows. Until then a scale-in would remove this
/// pod first.
fn is_known_as_ready(latest: &Latest, pod: &PodInfo) -> bool {
    pod.is_serving() && latest.age(pod.resources.ready_since()) >= PROXY_DELAY
}

/// Returns the replicas to use instead of `ordered`, or `None` if the order can be followed as it is. The load of an
/// adopted pod is unknown, so each is taken to be fully loaded.
pub(super) fn hold(inputs: &Inputs<'_>, latest: &Latest, ordered: i64, current: i64) -> Option<Hold> {
    let adopted = next(inputs, latest)?;
    // An order for at least as many pods as were adopted needs no hold, unless our spare pod may have caused it. An
    // order falls by at most half of the ready pods, so one adopted pod and its spare raise an order of 0 to 1.
    // Following that order would remove the spare and leave the adopted pod.
    let has_spare = ordered == adopted.count && current == adopted.count + 1;
    if ordered >= adopted.count && !has_spare {
        return None;
    }
    let pods = inputs.adopted_pods(Some(&adopted));
    // Keeps up to `limit` of the current replicas, and adds only those that the order asks for.
    let keep = |limit: i64| Hold { replicas: limit.min(current).max(ordered), removed: None };
    // We cannot replace these pods, so they stay until their owner restarts them.
    if inputs.needs_restart(Some(&adopted)) {
        return Some(keep(adopted.count));
    }
    if !inputs.can_replace(&pods) {
        return (!is_settled(inputs, latest, &pods)).then(|| keep(adopted.count));
    }
    // The ordered pods serve the counted load, and each adopted pod serves its own clients. The spare pod takes the
    // clients of the next adopted pod that goes. The total is at most one more than the pods that were adopted.
    let live: Vec<_> = pods.iter().filter(|pod| !pod.terminating).collect();
    let with_spare = (ordered + live.len() as i64).min(adopted.count) + 1;
    if !is_settled(inputs, latest, &pods) {
        // No spare starts yet. A running one stays, unless it exceeds the number of pods that were adopted.
        return Some(keep(with_spare.min(adopted.count)));
    }
    // A pod that does not serve goes first.
    let next_to_go = live.iter().min_by_key(|pod| pod.is_serving())?;
    Some(replace(inputs, latest, next_to_go, with_spare, current))
}

/// Scales to `with_spare` replicas, and removes `old` once all the others are ready.
fn replace(inputs: &Inputs<'_>, latest: &Latest, old: &PodInfo, with_spare: i64, current: i64) -> Hold {
    let ready_others =
        inputs.pods.all.iter().filter(|pod| pod.uid != old.uid && is_known_as_ready(latest, pod)).count();
    let without_old = with_spare - 1;
    // Only `old` is marked to go first, so any surplus beyond the spare goes in an earlier step.
    if ready_others as i64 >= without_old && current <= with_spare {
        Hold { replicas: without_old, removed: Some(old.name.clone()) }
    } else {
        Hold { replicas: with_spare, removed: None }
    }
}
