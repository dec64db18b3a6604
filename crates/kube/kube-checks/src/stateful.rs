//! What scaling down costs a workload with state. No I/O.

use crate::inputs::Inputs;
use kube_api::resource::condition::Reason;
use kube_api::workload::storage::Storage;

/// Whether fewer replicas would delete claims, or might because the StatefulSet has not been listed yet.
pub fn risks_claims(inputs: &Inputs<'_>) -> bool {
    match (&inputs.workload.info, &inputs.scaled.status.binding) {
        (Some(info), _) => info.storage.deletes_claims,
        (None, Some(binding)) => inputs.is_stateful() && binding.target.api_version == "apps/v1",
        (None, None) => false,
    }
}

pub(crate) fn warnings(inputs: &Inputs<'_>) -> Vec<(Reason, String)> {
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
