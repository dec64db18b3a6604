//! Why a workload's missing pods cannot be created. No I/O.
//!
//! Only a Deployment reports the cause in a condition. Other controllers publish an Event.

use super::plan::{Plan, SLOW_POLL};
use k8s_openapi::api::core::v1::Event;
use kube_api::resource::spec::TargetRef;
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;

/// Keeps the time since which pods have been missing. `replicas` is `None` if the workload does not exist.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>) -> Plan {
    let mut plan = Plan::default();
    let is_lacking = inputs.lacks_pods(replicas) || deployment_failure(inputs, replicas).is_some();
    let time = latest.time;
    plan.remember(move |progress, _| {
        progress.lacking_since = if is_lacking { progress.lacking_since.or(Some(time)) } else { None };
    });
    plan
}

/// Returns the cause that a Deployment reports, unless it is at zero and so needs no pod.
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

/// Returns the message of the workload's last Event, unless that is from well before the pods went missing. `events`
/// are the namespace's Events with the reason `FailedCreate`.
pub(super) fn failure_among(events: Vec<Event>, target: &TargetRef, latest: &Latest) -> Option<String> {
    let last =
        events.into_iter().filter(|event| is_about(event, target)).max_by_key(|event| event.last_timestamp.clone())?;
    let event_age = latest.age(last.last_timestamp.map(|time| time.0));
    // A pass may notice the missing pods up to two polls after the Event.
    let relevant_age_max = latest.age(latest.progress.lacking_since) + SLOW_POLL * 2;
    if event_age <= relevant_age_max { last.message } else { None }
}

fn is_about(event: &Event, target: &TargetRef) -> bool {
    let Some(name) = &event.involved_object.name else { return false };
    // A Rollout's pods belong to ReplicaSets that are named `ROLLOUT-HASH`.
    let is_replica_set = event.involved_object.kind.as_deref() == Some("ReplicaSet");
    *name == target.name || (is_replica_set && name.rsplit_once('-').is_some_and(|(owner, _hash)| owner == target.name))
}
