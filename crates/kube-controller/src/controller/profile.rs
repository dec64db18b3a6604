//! Plans when the learned request duration and start time are stored. No I/O.

use kube_state::inputs::Inputs;
use kube_state::progress::Latest;

/// The patch that stores what the autoscaler has learned. It waits while pods start, which need the API server more.
pub(super) fn patch(inputs: &Inputs<'_>, latest: &Latest) -> Option<serde_json::Value> {
    let learned = latest.progress.order.as_ref()?.profile;
    let is_due =
        learned.supersedes(inputs.scaled.profile) && inputs.pods.all.iter().all(|pod| pod.ready || pod.terminating);
    let text = || learned.or(inputs.scaled.profile).to_string();
    is_due.then(|| serde_json::json!({"metadata": {"annotations": {kube_api::names::PROFILE_ANNOTATION: text()}}}))
}
