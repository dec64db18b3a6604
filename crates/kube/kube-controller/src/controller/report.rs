//! The last step of a pass: it reports the other steps in the status and in Events. No I/O.

use super::conditions::{self, Observed};
use super::events::{EventReason, publish};
use super::phase::Steady;
use super::plan::{Pass, Plan, Write};
use super::replicas::Scaling;
use super::route::Routing;
use super::{recheck, status};
use kube::runtime::events::EventType;
use kube_api::client::calls::code;
use kube_api::client::errors;
use kube_api::resource::Invalid;
use kube_api::resource::condition::ConditionStatus::False;
use kube_api::resource::condition::Reason;
use kube_api::resource::status::Status;
use kube_checks::inputs::Inputs;
use kube_checks::resolution::Resolution;

/// What has become of the other steps. A failed step does not stop the later ones.
pub(super) struct Steps {
    pub(super) unbound: kube::Result<()>,
    pub(super) routing: kube::Result<Routing>,
    pub(super) scaling: kube::Result<Scaling>,
    pub(super) fallback: kube::Result<()>,
    pub(super) nodes: kube::Result<()>,
}

impl Steps {
    /// Returns what has become of the replicas if all steps have succeeded, and else the one error that counts.
    fn scaling_or_error(self) -> kube::Result<Scaling> {
        self.routing?;
        self.unbound?;
        self.fallback?;
        self.nodes?;
        self.scaling
    }
}

/// Plans the status. Fails if the pass must be retried.
pub(super) fn plan(observed: Observed<'_>, resolution: &Resolution, steps: Steps) -> kube::Result<Plan<Pass>> {
    let inputs = observed.inputs;
    let stored_path = inputs.scaled.status.path;
    let path = steps.routing.as_ref().map_or(stored_path, |routing| routing.path(stored_path));
    let (scaling, denial) = match steps.scaling_or_error() {
        Ok(scaling) => (Some(scaling), None),
        Err(error) => (None, denial(error, resolution)?),
    };
    let refusal = refusal(inputs, resolution, denial);

    let old = inputs.object.status.clone().unwrap_or_default();
    let mut next = status::fields(observed, &old, path);
    if let Steady::NotAdopted = Steady::of(&next) {
        // A refused workload goes on running, so its dependencies must stay awake too.
        let has_replicas = resolution.refused_scale().is_some_and(|scale| scale.replicas > 0);
        next.kept_awake = has_replicas && !inputs.scaled.spec.needs.is_empty();
    }
    let ready = conditions::ready(inputs, refusal.as_ref(), &next);
    let next = status::with_conditions(observed, &old, next, ready);

    let recheck_after = recheck::after(observed, &next, scaling, refusal.is_some());
    let pass = match refusal {
        Some(Invalid { reason, .. }) => Pass::Refused { reason, recheck_after },
        None => Pass::Accepted { recheck_after },
    };
    Ok(Plan::of(writes(&old, next)).ends_in(pass))
}

/// The status while a workload cannot be taken over or handed back.
pub(super) fn handover_failed(observed: Observed<'_>, error: &str) -> Vec<Write> {
    let inputs = observed.inputs;
    let old = inputs.object.status.clone().unwrap_or_default();
    let next = status::fields(observed, &old, inputs.scaled.status.path);
    let not_ready = (False, Reason::WriteDenied, error.to_owned());
    writes(&old, status::with_conditions(observed, &old, next, not_ready))
}

/// Returns the refusal that reports a denied write. Any other `error` fails the pass.
fn denial(error: kube::Error, resolution: &Resolution) -> kube::Result<Option<Invalid>> {
    match code(&error) {
        Some(400 | 403 | 422) => Ok(Some(Invalid::new(Reason::WriteDenied, "spec", errors::message(&error)))),
        // The refusal `TargetUnavailable` reports this 503 already. A failed pass would keep it out of the status.
        Some(503) if resolution.is_refused_for(&Reason::TargetUnavailable) => Ok(None),
        _ => Err(error),
    }
}

/// Returns why the service is not ready, including a write that was denied.
fn refusal(inputs: &Inputs<'_>, resolution: &Resolution, denial: Option<Invalid>) -> Option<Invalid> {
    let mut refusals = resolution.refusals().to_vec();
    if inputs.scaled.route().is_some()
        && let Err(problem) = &inputs.network.copies_policies
    {
        refusals.push(Invalid::new(Reason::WriteDenied, "spec", problem));
    }
    refusals.extend(denial);
    Invalid::joined(&refusals)
}

/// Returns the writes for a changed status, and then for its Events. The status holds no load figures, so a service at
/// rest causes no writes.
fn writes(old: &Status, new: Status) -> Vec<Write> {
    if new == *old {
        return Vec::new();
    }
    let mut writes = vec![Write::Status(new.clone().into())];

    if let Some(decision) = new.last_decision.filter(|decision| old.last_decision.as_ref() != Some(decision)) {
        let note = format!("Desired replicas: {} ({})", decision.desired_replicas, decision.reason);
        writes.push(publish(EventType::Normal, EventReason::Scaled, &note));
    }
    for condition in new.conditions {
        if !old.conditions.iter().any(|old| condition.repeats(old))
            && let Some(type_) = condition.event_type()
        {
            writes.push(publish(type_, EventReason::Condition(condition.reason), &condition.message));
        }
    }
    writes
}
