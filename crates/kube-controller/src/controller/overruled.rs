//! Replicas that the owner has set and Zeroscale has overruled. No I/O.
//!
//! A release writes its objects one by one. If it sets the replicas and then pauses or deletes the ScaledService, the
//! result must be that of the other order.

use kube_api::workload::Overruled;
use kube_state::inputs::Inputs;
use kube_state::progress::Latest;
use std::time::Duration;

/// Writes this far apart still count as one release.
const SAME_RELEASE: Duration = Duration::from_secs(60);

/// The replicas that the owner has lately asked for in vain.
pub(super) fn pending(inputs: &Inputs<'_>, latest: &Latest) -> Option<Overruled> {
    let by_webhook = inputs.workload.info.as_ref().and_then(|info| info.overruled);
    let last = by_webhook.into_iter().chain(latest.progress.undone).max_by_key(|it| it.time)?;
    (latest.age(Some(last.time)) < SAME_RELEASE && latest.progress.obeyed != Some(last)).then_some(last)
}

/// Whether the owner has stopped the workload around the deletion of its ScaledService.
pub(super) fn is_stopped(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> bool {
    let is_lowered = current == 0 && latest.progress.settled_at > Some(0);
    inputs.scaled.deleting && (is_lowered || pending(inputs, latest).is_some_and(|it| it.replicas == 0))
}
