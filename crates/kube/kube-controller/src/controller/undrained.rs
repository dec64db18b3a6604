//! Announces a step to zero for pods without a sidecar. No I/O.
//!
//! Nothing drains such a pod, and Kubernetes can take any time to act on a step to zero. So the activators hold new
//! requests from the announcement on. A request that comes before the step calls it off.

use super::wanted;
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;
use std::time::Duration;

/// The time in which a request from just before the announcement raises the order: a report, an evaluation, and the
/// second that the timestamp leaves out.
const NOTICE: Duration = Duration::from_secs(4);

/// Returns the next `status.sleepAnnounced`. `replicas` are the current ones.
pub(super) fn next(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>) -> Option<String> {
    if !has_such_pods(inputs) {
        return None;
    }
    let announced = inputs.scaled.status.sleep_announced.clone();
    if replicas? == 0 {
        return announced;
    }
    let is_due = wanted::replicas(inputs, latest, replicas)?.replicas == 0;
    is_due.then(|| announced.unwrap_or_else(|| format!("{:.0}", latest.time)))
}

/// Returns how long the step to zero must still wait.
pub(super) fn notice_left(inputs: &Inputs<'_>, latest: &Latest) -> Duration {
    if !has_such_pods(inputs) {
        return Duration::ZERO;
    }
    NOTICE.saturating_sub(latest.age(inputs.scaled.sleep_announced()))
}

fn has_such_pods(inputs: &Inputs<'_>) -> bool {
    let scaled = inputs.scaled;
    let takes_the_step = scaled.route().is_some() && !scaled.spec.is_scaled_by_keda();
    takes_the_step && inputs.pods.live().any(|pod| pod.sidecar.is_none())
}
