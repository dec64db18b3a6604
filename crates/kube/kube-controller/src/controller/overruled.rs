//! Replicas that the owner has set and Zeroscale has overruled. No I/O.
//!
//! A *release* of the owner's manifests, such as a Helm upgrade, writes its objects one by one. If it sets the replicas
//! and then pauses or deletes the ScaledService, the result must be the same as if it had set the replicas last.

use super::stop;
use kube_api::workload::Overruled;
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;
use std::time::Duration;

/// Writes this far apart still count as one release.
const SAME_RELEASE: Duration = Duration::from_secs(60);

/// The replicas that the owner has lately asked for, and that no pause has put in force yet.
pub(super) fn pending(inputs: &Inputs<'_>, latest: &Latest) -> Option<Overruled> {
    let last = last_overruled(inputs, latest)?;
    let is_recent = latest.age(Some(last.time)) < SAME_RELEASE;
    let is_obeyed = latest.progress.obeyed == Some(last);
    (is_recent && !is_obeyed).then_some(last)
}

/// The replicas that the owner has set around the deletion of the ScaledService, or a zero that still holds. `current`
/// is the workload's replicas.
pub(super) fn at_deletion(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> Option<i64> {
    if current == 0 && stop::of(inputs, latest, current).is_some() {
        return Some(0);
    }
    let deleted_at = inputs.object.metadata.deletion_timestamp.as_ref()?.0;
    // `settled_at` is the number of replicas that we know of, so any other number is the owner's change.
    let has_just_changed = latest.progress.settled_at.is_some_and(|expected| expected != current);
    if has_just_changed {
        return Some(current);
    }
    if let Some(last) = last_overruled(inputs, latest) {
        // The owner's write came after the deletion, or less than `SAME_RELEASE` before it.
        let is_same_release = latest.age(Some(last.time)) < latest.age(Some(deleted_at)) + SAME_RELEASE;
        // A release that only renames the ScaledService still leaves the number of running pods to the load.
        let is_left_to_load = last.replicas != 0 && inputs.workload.has_successor;
        if is_same_release && !is_left_to_load {
            return Some(last.replicas.into());
        }
    }
    // A manifest that asks for the current number causes no change, so only the workload's metadata shows it.
    let workload = inputs.workload.info.as_ref()?;
    let server_side = workload.replicas_applier.as_ref().and_then(|applier| applier.replicas);
    let applied = server_side.or(workload.last_applied_replicas)?;
    (applied == current && current > 0).then_some(current)
}

fn last_overruled(inputs: &Inputs<'_>, latest: &Latest) -> Option<Overruled> {
    let by_webhook = inputs.workload.info.as_ref().and_then(|info| info.overruled);
    let by_controller = latest.progress.outside_change.map(|change| change.to);
    by_webhook.into_iter().chain(by_controller).max_by_key(|overruled| overruled.time)
}
