//! Plans when the learned request duration and start time are stored. No I/O.

use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;

/// The patch that stores what the autoscaler has learned. It waits while pods start, which need the API server more.
pub(super) fn patch(inputs: &Inputs<'_>, latest: &Latest) -> Option<serde_json::Value> {
    let learned = latest.progress.order.as_ref()?.profile;
    let stored = inputs.scaled.profile;
    let is_starting = inputs.pods.all.iter().any(|pod| !pod.ready && !pod.terminating);
    if is_starting || !learned.supersedes(stored) {
        return None;
    }
    let text = learned.or(stored).to_string();
    Some(serde_json::json!({"metadata": {"annotations": {kube_api::names::PROFILE_ANNOTATION: text}}}))
}
