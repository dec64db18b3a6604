//! Pods that served before their Service was taken over. No I/O.
//!
//! Connections from that time still lead straight to the app, and nothing tells whether they are in use. So such a
//! pod goes only once another can take its clients, whose new connections are then counted.

use super::plan::{PROXY_DELAY, Plan, SLOW_POLL};
use kube_api::name::Name;
use kube_api::resource::status::AdoptedPods;
use kube_state::inputs::Inputs;
use kube_state::progress::Latest;
use kube_watch::cluster::pod::PodInfo;
use std::sync::Arc;
use std::time::Duration;

/// A pod that comes with its ScaledService may be ready a moment before the takeover, and has no clients yet.
const SERVED_MIN: Duration = Duration::from_secs(10);

/// What these pods need of the replicas.
pub(super) struct Hold {
    pub(super) replicas: i64,
    /// The one that is to go now.
    pub(super) removed: Option<Name>,
}

/// For the status. `None` once they are gone and the load that they had is counted.
pub(super) fn next(inputs: &Inputs<'_>, latest: &Latest) -> Option<AdoptedPods> {
    let scaled = inputs.scaled;
    scaled.route()?;
    if scaled.status.path.is_some() {
        let stored = scaled.status.adopted_pods.as_ref()?;
        let pods = inputs.adopted_pods(Some(stored));
        return (!pods.is_empty() || !is_settled(inputs, latest, &pods)).then(|| stored.clone());
    }
    let named_since = inputs.object.metadata.creation_timestamp.as_ref().map(|time| time.0);
    let has_served = |pod: &&Arc<PodInfo>| {
        let since = pod.resources.ready_since();
        pod.is_serving() && (since <= named_since || latest.age(since) >= SERVED_MIN)
    };
    let created: Vec<_> = inputs.pods.all.iter().filter(has_served).filter_map(|pod| pod.created).collect();
    Some(AdoptedPods { count: created.len() as i64, created_until: created.iter().max()?.to_string() })
}

/// Whether the clients of the last one that went have been counted for a whole window.
fn is_settled(inputs: &Inputs<'_>, latest: &Latest, pods: &[&Arc<PodInfo>]) -> bool {
    let window = inputs.scaled.settings.revision.scale.stable_window;
    let is_unchanged =
        latest.progress.adopted.is_some_and(|(count, since)| count == pods.len() && latest.now - since >= window);
    is_unchanged && pods.iter().all(|pod| !pod.terminating)
}

/// Times how long their number has been unchanged.
pub(super) fn time(inputs: &Inputs<'_>, latest: &Latest, plan: &mut Plan) {
    let Some(adopted) = next(inputs, latest) else { return };
    let pods = inputs.adopted_pods(Some(&adopted));
    let count = pods.len();
    plan.remember(move |progress, now| {
        progress.adopted = progress.adopted.filter(|(old, _)| *old == count).or(Some((count, now)));
    });
    // Both waits end by time alone.
    if !is_settled(inputs, latest, &pods)
        || inputs.pods.live().any(|pod| pod.is_serving() && !is_known_as_ready(latest, pod))
    {
        plan.recheck_after = Some(SLOW_POLL);
    }
}

/// A ReplicaSet that has not seen a pod's readiness yet would remove that one first.
fn is_known_as_ready(latest: &Latest, pod: &PodInfo) -> bool {
    pod.is_serving() && latest.age(pod.resources.ready_since()) >= PROXY_DELAY
}

/// `None` unless the order would leave fewer pods than there were. Each of them is taken to be fully loaded.
pub(super) fn hold(inputs: &Inputs<'_>, latest: &Latest, ordered: i64, current: i64) -> Option<Hold> {
    let adopted = next(inputs, latest)?;
    // The spare pod itself can raise the order, because that falls by at most half of the ready pods at a time.
    let has_spare = ordered == adopted.count && current == adopted.count + 1;
    if ordered >= adopted.count && !has_spare {
        return None;
    }
    let pods = inputs.adopted_pods(Some(&adopted));
    let live: Vec<_> = pods.iter().filter(|pod| !pod.terminating).collect();
    if inputs.needs_restart(Some(&adopted)) {
        return Some(Hold { replicas: adopted.count.min(current).max(ordered), removed: None });
    }
    // One pod is spare, for the clients of the next that goes.
    let with_spare = live.len() as i64 + ordered + 1;
    if !is_settled(inputs, latest, &pods) {
        return Some(Hold { replicas: with_spare.min(adopted.count).min(current).max(ordered), removed: None });
    }
    let replicas = with_spare.min(adopted.count + 1);
    let removed = live.iter().min_by_key(|pod| pod.is_serving())?;
    let others =
        inputs.pods.all.iter().filter(|pod| pod.uid != removed.uid && is_known_as_ready(latest, pod)).count() as i64;
    Some(match others >= replicas - 1 && current <= replicas {
        true => Hold { replicas: replicas - 1, removed: Some(removed.name.clone()) },
        false => Hold { replicas, removed: None },
    })
}
