//! Keeps a failed start in the `Active` condition after its pods are gone. No I/O.

use super::conditions::State;
use kube_api::resource::condition::{ConditionType, Reason};
use kube_checks::inputs::Inputs;

/// Returns the `Active` condition. That is `current`, which the pods show now, unless it would hide a failed start.
pub(super) fn remembered(inputs: &Inputs<'_>, current: State) -> State {
    let stored = inputs.object.status.as_ref().and_then(|status| status.condition(&ConditionType::Active));
    let Some(stored) = stored else { return current };
    let (status, reason, _) = &current;
    if stored.reason == Reason::LastStartFailed && matches!(reason, Reason::Idle | Reason::Starting) {
        return (status.clone(), Reason::LastStartFailed, stored.message.clone());
    }
    if *reason == Reason::Idle && would_be_forgotten(inputs, &stored.reason) {
        return (status.clone(), Reason::LastStartFailed, format!("The last start was given up: {}", stored.message));
    }
    current
}

/// Whether `reason` is a failed start that nothing else in the status reports once the pods are gone.
fn would_be_forgotten(inputs: &Inputs<'_>, reason: &Reason) -> bool {
    match reason {
        Reason::Unschedulable | Reason::ReplicaFailure | Reason::ProbeFailing | Reason::StartTimeout => true,
        // The trial of a template, or the status of a dependency, says when this failure is over.
        Reason::StartFailed => inputs.workload.info.is_none() && inputs.scaled.spec.needs.is_empty(),
        _ => false,
    }
}
