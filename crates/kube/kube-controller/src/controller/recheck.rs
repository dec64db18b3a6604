//! When a service needs its next pass although no watch has reported a change. No I/O.

use super::conditions::Observed;
use super::phase::Steady;
use super::plan::{FAST_POLL, SLOW_POLL};
use super::replicas::Scaling;
use super::{fallback, template};
use kube_api::resource::status::Status;
use kube_checks::selection::Selection;
use std::time::Duration;

/// Returns the time until the first timer ends. `scaling` is `None` if any step has failed.
pub(super) fn after(
    observed: Observed<'_>,
    next: &Status,
    scaling: Option<Scaling>,
    is_refused: bool,
) -> Option<Duration> {
    let Observed { inputs, latest, .. } = observed;
    let pod_poll = pod_poll(observed);
    let step_poll = match Steady::of(next) {
        // `pod_poll` repeats the pass too, so with it the takeover needs no poll of its own.
        Steady::TakingOver(_) if !is_refused && pod_poll.is_none() => Some(FAST_POLL),
        _ => scaling.and_then(Scaling::recheck_after),
    };
    let timers =
        [step_poll, pod_poll, template::recheck_after(inputs, latest, next), fallback::recheck_after(latest, next)];
    timers.into_iter().flatten().min()
}

/// Returns how often the pods must be checked for changes that no watch reports.
fn pod_poll(observed: Observed<'_>) -> Option<Duration> {
    let Observed { inputs, replicas, .. } = observed;
    // The node of a pod that no kubelet has taken on may turn out to be lost.
    if inputs.pods.live().any(|pod| pod.node.is_some() && pod.started.is_none() && !pod.was_ready) {
        return Some(FAST_POLL);
    }
    let may_time_out = inputs.lacks_pods(replicas)
        || inputs.pods.live().any(|pod| pod.started.is_some() && !pod.was_ready)
        || inputs.pods.stranded.iter().any(|stranded| !stranded.pod.terminating);
    // The pods of a workload that is not bound are found only if it is a Deployment or a StatefulSet.
    let has_unwatched_pods = inputs.services.selection == Selection::None
        || inputs.scaled.status.unbound.as_ref().is_some_and(|unbound| !unbound.target.is_named_by_pods());
    (may_time_out || has_unwatched_pods).then_some(SLOW_POLL)
}
