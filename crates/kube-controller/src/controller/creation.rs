//! Why a workload's missing pods cannot be created. No I/O.
//!
//! Only a Deployment has a condition for it. Other controllers publish an Event.

use super::plan::{Plan, SLOW_POLL};
use k8s_openapi::api::core::v1::Event;
use kube_api::resource::spec::TargetRef;
use kube_state::inputs::Inputs;
use kube_state::progress::Latest;

/// Keeps the time since which pods have been missing.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>) -> Plan {
    let mut plan = Plan::default();
    let is_lacking = inputs.lacks_pods(replicas) || deployment_failure(inputs, replicas).is_some();
    let time = latest.time;
    plan.remember(move |progress, _| {
        progress.lacking_since = if is_lacking { progress.lacking_since.or(Some(time)) } else { None };
    });
    plan
}

pub(super) fn deployment_failure(inputs: &Inputs<'_>, replicas: Option<i64>) -> Option<String> {
    if replicas == Some(0) {
        return None;
    }
    inputs.workload.info.as_ref()?.replica_failure.clone()
}

/// Whether pods have been missing for long enough to be worth a list of the Events.
pub(super) fn needs_events(target: &TargetRef, latest: &Latest) -> bool {
    target.kind != "Deployment" && latest.age(latest.progress.lacking_since) >= SLOW_POLL
}

/// The message of the workload's last Event, unless that is much older than the lack of pods.
pub(super) fn failure_among(events: Vec<Event>, target: &TargetRef, latest: &Latest) -> Option<String> {
    let is_ours = |event: &Event| {
        let rest = event.involved_object.name.as_deref().and_then(|name| name.strip_prefix(&target.name));
        // A Rollout's pods belong to ReplicaSets whose names begin with its own.
        let is_replica_set = event.involved_object.kind.as_deref() == Some("ReplicaSet");
        rest.is_some_and(|rest| rest.is_empty() || (is_replica_set && rest.rfind('-') == Some(0)))
    };
    let last = events.into_iter().filter(is_ours).max_by_key(|event| event.last_timestamp.clone())?;
    if latest.age(last.last_timestamp.map(|time| time.0)) > latest.age(latest.progress.lacking_since) + SLOW_POLL * 2 {
        return None;
    }
    last.message
}
