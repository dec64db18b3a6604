//! The *members* of a StatefulSet: the pods that run all together or not at all. No I/O.
//!
//! Fewer pods would lose a quorum or some of the data. The members are *fixed* unless the owner lets load add pods,
//! whose volumes would be empty.

use crate::inputs::Inputs;
use crate::progress::Latest;
use kube_api::resource::{Pause, Signals};

/// For the status. `current` is the workload's replicas.
pub fn count(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> Option<i64> {
    let scaled = inputs.scaled;
    let known = known(inputs)?;
    let members = match scaled.pause {
        _ if scales_by_load(inputs) => known,
        Some(Pause::Current) if current > 0 => current,
        None if are_fixed(inputs) && is_chosen_by_owner(inputs, latest, current) => current,
        // Nothing but its owner adds pods to such a workload.
        None if current > scaled.spec.scaling.min_scale.into() => known.max(current),
        _ => known,
    };
    if are_fixed(inputs) { Some(members.max(1)) } else { (members > 0).then_some(members) }
}

/// The members before any change by the owner, or `None` if the load chooses all pods.
pub(crate) fn known(inputs: &Inputs<'_>) -> Option<i64> {
    let scaled = inputs.scaled;
    let scaling = &scaled.spec.scaling;
    // A dependant's ScaledService may be replaced, which must not make the number start over.
    let is_needed = inputs.is_dependency || (scaled.status.members.is_some() && scaled.route().is_none());
    // `maxScale` alone says nothing of how few pods the app can do with.
    let has_bounds = scaling.max_scale.is_some() && scaling.min_scale > 0 && !is_needed;
    if !inputs.is_stateful() || scaled.spec.is_scaled_by_keda() || has_bounds || scaling.activation_scale > 1 {
        return None;
    }
    let binding = scaled.status.binding.as_ref()?;
    Some(scaled.status.members.unwrap_or(binding.original_replicas.max(scaled.record.replicas_of(&binding.target))))
}

pub fn are_fixed(inputs: &Inputs<'_>) -> bool {
    inputs.scaled.has_fixed_members() && !inputs.workload.has_hpa()
}

/// Turns the replicas that are `wanted` for the load into those that the members allow.
pub fn round(inputs: &Inputs<'_>, latest: &Latest, wanted: i64, current: i64) -> i64 {
    let scaling = &inputs.scaled.spec.scaling;
    match count(inputs, latest, current) {
        Some(members) if wanted > 0 && are_fixed(inputs) => members.max(scaling.min_scale.into()),
        Some(members) if wanted > 0 => wanted.max(scaling.allows_of(members)),
        _ => wanted,
    }
}

fn scales_by_load(inputs: &Inputs<'_>) -> bool {
    let has_no_signals = |signals: &Signals| signals.triggers.is_empty() && signals.spec.resources.is_empty();
    let is_worker_without_signals =
        matches!(&inputs.scaled.settings.signals, Ok(Some(signals)) if has_no_signals(signals));
    inputs.workload.has_hpa() || !(is_worker_without_signals || are_fixed(inputs))
}

/// Whether somebody else has set the `current` replicas, and means them as the number of members.
fn is_chosen_by_owner(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> bool {
    let Some(change) = latest.progress.outside_change else { return false };
    let is_in_force = !change.is_undone && i64::from(change.to.replicas) == current;
    // A sleeping workload also gets one replica when it is woken by hand, or when its manifest drops the field.
    let declares_one = inputs.workload.info.as_ref().is_some_and(|info| info.declares_one_replica());
    let only_wakes = current == 1 && change.is_raise && !declares_one;
    is_in_force && current > 0 && !only_wakes
}
