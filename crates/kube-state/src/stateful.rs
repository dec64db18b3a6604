//! What scaling down costs a workload with state. No I/O.

use crate::inputs::Inputs;
use kube_api::resource::condition::Reason;
use kube_api::resource::{Pause, Signals};
use kube_api::workload::storage::Storage;

/// Whether fewer replicas would delete claims, or might because the StatefulSet has not been listed yet.
pub fn risks_claims(inputs: &Inputs<'_>) -> bool {
    match (&inputs.workload.info, &inputs.scaled.status.binding) {
        (Some(info), _) => info.storage.deletes_claims,
        (None, Some(binding)) => inputs.is_stateful() && binding.target.api_version == "apps/v1",
        (None, None) => false,
    }
}

/// For the status: the members of a needed StatefulSet, unless its owner has set an activation scale.
pub fn members(inputs: &Inputs<'_>, current: i64) -> Option<i64> {
    let scaled = inputs.scaled;
    let scaling = &scaled.spec.scaling;
    // A dependant's ScaledService may be replaced, which must not make the number start over.
    let is_needed = inputs.is_dependency || (scaled.status.members.is_some() && scaled.route().is_none());
    if !inputs.is_stateful() || !is_needed || scaling.activation_scale > 1 {
        return None;
    }
    let known = scaled.status.members.unwrap_or(scaled.status.binding.as_ref()?.original_replicas);
    let has_no_signals = |signals: &Signals| signals.triggers.is_empty() && signals.spec.resources.is_empty();
    let is_worker_without_signals = matches!(&scaled.settings.signals, Ok(Some(signals)) if has_no_signals(signals));
    let scales_by_load = !is_worker_without_signals || inputs.workload.has_hpa;
    let members = match scaled.pause {
        Some(Pause::Current) if current > 0 && !scales_by_load => current,
        // Nothing but its owner adds pods to such a workload.
        None if !scales_by_load && current > scaling.min_scale.into() => known.max(current),
        _ => known,
    };
    (members > 0).then_some(members)
}

pub fn warnings(inputs: &Inputs<'_>) -> Vec<(Reason, String)> {
    let scaled = inputs.scaled;
    let Some((binding, info)) = scaled.status.binding.as_ref().zip(inputs.workload.info.as_ref()) else {
        return Vec::new();
    };
    let target = &binding.target;
    let Storage { deletes_claims, has_ephemeral_claim, is_persistent, .. } = info.storage;
    let mut warnings = Vec::new();
    if deletes_claims {
        let effect = match scaled.spec.is_scaled_by_keda() {
            true => "so KEDA deletes its volume claims whenever it removes pods",
            false => "so it is never scaled down, which would delete its volume claims",
        };
        let cause = format!("{target} has persistentVolumeClaimRetentionPolicy.whenScaled: Delete");
        warnings.push((Reason::DeletesClaims, format!("{cause}, {effect}; set the policy to Retain")));
    }
    let may_sleep = scaled.spec.scaling.min_scale == 0;
    if may_sleep && has_ephemeral_claim {
        let problem = "has an ephemeral volume, whose claim and data are deleted with each pod";
        warnings.push((Reason::EphemeralData, format!("{target} {problem}; set scaling.minScale to keep a pod")));
    } else if may_sleep && !is_persistent && (inputs.is_stateful() || inputs.is_dependency && scaled.route().is_none())
    {
        let problem = "has no persistent volume, so what it stores is lost whenever it sleeps";
        warnings.push((Reason::EphemeralData, format!("{target} {problem}; add one, or set scaling.minScale")));
    }
    warnings
}
