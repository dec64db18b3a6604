//! The *members* of a StatefulSet: the pods that run all together or not at all. No I/O.
//!
//! A StatefulSet has members if another service needs it, or if each pod has volumes of its own. Fewer pods would lose
//! a quorum or some of the data. The members are *fixed* if load adds no pods either, whose volumes would be empty.

use crate::checks::Warning;
use crate::inputs::Inputs;
use crate::progress::Latest;
use kube_api::resource::condition::Reason;
use kube_api::resource::{Pause, Signals};

/// For the status. `current` is the workload's replicas.
pub fn count(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> Option<i64> {
    let scaled = inputs.scaled;
    let scaling = &scaled.spec.scaling;
    // A dependant's ScaledService may be replaced, which must not make the number start over.
    let is_needed = inputs.is_dependency || (scaled.status.members.is_some() && scaled.route().is_none());
    // `maxScale` alone says nothing of how few pods the app can do with.
    let keeps_volumes = are_fixed(inputs) || (follows_volumes(inputs) && scaling.min_scale == 0);
    if !inputs.is_stateful() || !(is_needed || keeps_volumes) || scaling.activation_scale > 1 {
        return None;
    }
    let known = scaled.status.members.unwrap_or(scaled.status.binding.as_ref()?.original_replicas);
    let members = match scaled.pause {
        _ if scales_by_load(inputs) => known,
        Some(Pause::Current) if current > 0 => current,
        None if are_fixed(inputs) && is_chosen_by_owner(inputs, latest, current) => current,
        // Nothing but its owner adds pods to such a workload.
        None if current > scaling.min_scale.into() => known.max(current),
        _ => known,
    };
    if are_fixed(inputs) { Some(members.max(1)) } else { (members > 0).then_some(members) }
}

/// For the status.
pub fn are_fixed(inputs: &Inputs<'_>) -> bool {
    let scaled = inputs.scaled;
    // The workloads may not have been listed yet.
    let has_volumes =
        if inputs.workload.info.is_some() { follows_volumes(inputs) } else { scaled.status.fixed_members };
    has_volumes && !scaled.spec.scaling.sets_scale() && !inputs.workload.has_hpa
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

/// Warns of a StatefulSet that would have fixed members if it had not been adopted earlier.
pub(crate) fn warning(inputs: &Inputs<'_>) -> Option<Warning> {
    let scaled = inputs.scaled;
    let binding = scaled.status.binding.as_ref()?;
    let is_open = scaled.status.is_adopted_earlier() && !scaled.spec.scaling.sets_scale();
    if !is_open || !has_own_volumes(inputs) || !scales_by_load(inputs) {
        return None;
    }
    let members = binding.original_replicas.max(scaled.spec.scaling.min_scale.into()).max(1);
    let problem = "has volumeClaimTemplates, but load adds members with empty volumes and stops members that hold data";
    let remedy =
        format!("to run all of them or none, set `scaling: {{activationScale: {members}, maxScale: {members}}}`");
    Some((Reason::MembersScaled, format!("{} {problem}; {remedy}", binding.target)))
}

/// Whether each pod has volumes of its own, and Zeroscale sets the number of pods.
fn has_own_volumes(inputs: &Inputs<'_>) -> bool {
    let has_templates = inputs.workload.info.as_ref().is_some_and(|info| info.storage.has_claim_templates);
    has_templates && inputs.is_stateful() && !inputs.scaled.spec.is_scaled_by_keda()
}

/// Whether such volumes make its pods members. Releases up to 0.6 had no such rule.
fn follows_volumes(inputs: &Inputs<'_>) -> bool {
    has_own_volumes(inputs) && !inputs.scaled.status.is_adopted_earlier()
}

fn scales_by_load(inputs: &Inputs<'_>) -> bool {
    let has_no_signals = |signals: &Signals| signals.triggers.is_empty() && signals.spec.resources.is_empty();
    let is_worker_without_signals =
        matches!(&inputs.scaled.settings.signals, Ok(Some(signals)) if has_no_signals(signals));
    inputs.workload.has_hpa || !(is_worker_without_signals || are_fixed(inputs))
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
