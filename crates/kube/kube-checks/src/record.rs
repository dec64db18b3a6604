//! A ScaledService's next [`Record`], which also migrates an object from before release 0.8. No I/O.

use crate::inputs::Inputs;
use kube_api::resource::record::{MAX_SCALE, Record};
use kube_api::resource::status::Binding;

/// `binding` is the stored one, or the first that is about to be stored. `current` is the workload's replicas.
pub fn next(inputs: &Inputs<'_>, binding: Option<&Binding>, current: i64) -> Record {
    let scaled = inputs.scaled;
    let mut record = scaled.record.clone();
    // A restored object may be refused until its workload is restored too.
    let Some(Binding { target, original_replicas, .. }) = binding else { return record };
    let mut replicas = scaled.status.members.unwrap_or(*original_replicas);
    if scaled.awaits_migration {
        let has_own_volumes = inputs.workload.info.as_ref().is_some_and(|info| info.storage.has_claim_templates);
        let spare = i64::from(scaled.status.adopted_pods.is_some() && !target.is_stateful());
        if has_own_volumes {
            // Each running pod may hold data. Load was free to add pods only if the members are not known.
            if scaled.status.members.is_none() || scaled.route().is_none() {
                replicas = replicas.max(current);
            }
        } else if current - spare > replicas.max(1) {
            record.unwritten.remove(MAX_SCALE);
        }
    }
    Record {
        max_replicas: inputs.workload.hpa_maximum.or(record.max_replicas_of(target)),
        workload: target.name.clone(),
        replicas: replicas.try_into().unwrap_or_default(),
        ..record
    }
}
