//! A zero that somebody else has set. It holds until they raise the replicas, as it does under an HPA. No I/O.
//!
//! The status tells such a zero from ours across a change of the leader: `keepsReplicas` is cleared before each step to
//! zero that we take.

use kube_api::resource::Pause;
use kube_api::workload::zero::Zero;
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// The watch has yet to show who has written the zero.
    Possible,
    Certain,
}

/// Returns `None` unless the workload must stay at zero. `current` is its replicas.
pub(super) fn of(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> Option<Stop> {
    let scaled = inputs.scaled;
    let zero = inputs.workload.info.as_ref().map_or(Some(Zero::Command), |workload| workload.zero);
    if current > 0 || is_expected(inputs) || zero == Some(Zero::Created) {
        return None;
    }
    if scaled.status.stopped {
        return Some(Stop::Certain);
    }
    latest.progress.outside_change.filter(|change| change.to.replicas == 0 && !change.is_undone)?;
    match zero {
        None => Some(Stop::Possible),
        Some(Zero::Manifest { is_repeated }) if is_repeated.unwrap_or(scaled.was_adopted_at_zero()) => None,
        Some(_) => Some(Stop::Certain),
    }
}

/// Whether the spec asks for a zero, or leaves it to others. The workload sleeps once that ends.
pub(super) fn is_expected(inputs: &Inputs<'_>) -> bool {
    inputs.scaled.spec.is_scaled_by_keda() || matches!(inputs.scaled.pause, Some(Pause::Current | Pause::At(0)))
}
