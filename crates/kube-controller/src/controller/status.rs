//! A ScaledService's status, and the Events that its changes cause. No I/O.

use super::conditions::{self, Observed, State};
use super::events::{EventReason, publish};
use super::plan::{FAST_POLL, Plan, SLOW_POLL, Write};
use super::wanted::{self, Wanted};
use super::{adopted_pods, fallback, saved_selector, template};
use kube::runtime::events::EventType;
use kube_api::client::calls::code;
use kube_api::client::errors;
use kube_api::inject::resources;
use kube_api::resource::Invalid;
use kube_api::resource::condition::ConditionStatus::False;
use kube_api::resource::condition::{Condition, ConditionType, Reason};
use kube_api::resource::status::{Decision, DozeStatus, RequestPath, Status};
use kube_state::inputs::Inputs;
use kube_state::resolution::Resolution;
use kube_state::selection::Selection;
use kube_state::{members, one_copy};
use kube_watch::doze::{CPU, Dozing, MEMORY};
use std::collections::BTreeMap;
use std::time::Duration;

/// Plans the status from the results of the pass's other plans. Fails if the pass must be retried.
/// `scaling_or_error` is the plan for the replicas, or the first error of any step other than routing.
pub(super) fn plan(
    observed: Observed<'_>,
    resolution: &Resolution,
    routing: kube::Result<Plan>,
    scaling_or_error: kube::Result<Plan>,
) -> kube::Result<Plan> {
    let Observed { inputs, latest, .. } = observed;
    // Where the Service leads. `None` until it has been taken over.
    let path = routing.as_ref().map_or(inputs.scaled.status.path, |routing| routing.path);
    let (scaling_recheck, error) = match (routing, scaling_or_error) {
        (Ok(_), Ok(scaling)) => (scaling.recheck_after, None),
        (Err(error), _) | (_, Err(error)) => (None, Some(error)),
    };
    let invalid = refusal(inputs, resolution, error)?;

    let pod_poll = pod_poll(observed);
    let awaits_takeover = invalid.is_none() && path.is_none() && inputs.scaled.route().is_some();
    // `pod_poll` repeats the pass too, so with it the takeover needs no poll of its own.
    let takeover_poll = (awaits_takeover && pod_poll.is_none()).then_some(FAST_POLL);

    let old = inputs.object.status.clone().unwrap_or_default();
    let mut new = build(observed, |next| conditions::ready(inputs, invalid.as_ref(), next), path, &old);
    if new.binding.is_none() {
        // A refused workload goes on running, so its dependencies must stay awake too.
        let has_replicas = resolution.refused_scale().is_some_and(|scale| scale.replicas > 0);
        new.kept_awake = has_replicas && !inputs.scaled.spec.needs.is_empty();
    }
    let timers = [
        takeover_poll.or(scaling_recheck),
        pod_poll,
        template::recheck_after(inputs, latest, &new),
        fallback::recheck_after(latest, &new),
    ];
    let recheck_after = timers.into_iter().flatten().min();
    Ok(Plan {
        writes: writes(&old, new),
        recheck_after,
        refusal: invalid.map(|invalid| invalid.reason),
        ..Plan::default()
    })
}

/// Returns why the service is not ready, including a write that was denied. Any other `error` fails the pass.
fn refusal(inputs: &Inputs<'_>, resolution: &Resolution, error: Option<kube::Error>) -> kube::Result<Option<Invalid>> {
    let mut refusals = resolution.refusals().to_vec();
    if inputs.scaled.route().is_some()
        && let Err(denial) = &inputs.network.copies_policies
    {
        refusals.push(Invalid::new(Reason::WriteDenied, "spec", denial));
    }
    if let Some(error) = error {
        match code(&error) {
            Some(400 | 403 | 422) => refusals.push(Invalid::new(Reason::WriteDenied, "spec", errors::message(&error))),
            // The refusal `TargetUnavailable` reports this 503 already. A failed pass would keep it out of the status.
            Some(503) if resolution.is_refused_for(&Reason::TargetUnavailable) => {}
            _ => return Err(error),
        }
    }
    Ok(Invalid::joined(&refusals))
}

/// Returns how often the pods must be checked for changes that no watch reports.
fn pod_poll(observed: Observed<'_>) -> Option<Duration> {
    let Observed { inputs, replicas, .. } = observed;
    // The node of a pod that no kubelet has taken on may turn out to be lost.
    if inputs.pods.live().any(|pod| pod.node.is_some() && pod.started.is_none() && !pod.was_ready) {
        return Some(FAST_POLL);
    }
    let may_time_out = inputs.lacks_pods(replicas)
        || inputs.pods.live().any(|pod| pod.started.is_some() && !pod.was_ready)
        || inputs.pods.stranded.iter().any(|stranded| !stranded.pod.terminating);
    // The pods of a workload that is not bound are found only if it is a Deployment or a StatefulSet.
    let has_unwatched_pods = inputs.services.selection == Selection::None
        || inputs.scaled.status.unbound.as_ref().is_some_and(|unbound| !unbound.target.is_named_by_pods());
    (may_time_out || has_unwatched_pods).then_some(SLOW_POLL)
}

/// The status while a workload cannot be taken over or handed back.
pub(super) fn handover_failed(observed: Observed<'_>, error: &str) -> Vec<Write> {
    let inputs = observed.inputs;
    let old = inputs.object.status.clone().unwrap_or_default();
    let not_ready = (False, Reason::WriteDenied, error.to_owned());
    let new = build(observed, |_| not_ready, inputs.scaled.status.path, &old);
    writes(&old, new)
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

fn doze(Dozing { record, requests, .. }: &Dozing) -> DozeStatus {
    let (before_mib, after_mib) = record.mebibytes().map(|(before, after)| (before as i64, after as i64)).unzip();
    let mut given_back = BTreeMap::new();
    for resource in [CPU, MEMORY] {
        let amount = record.given_back(requests, resource);
        if amount > 0 {
            given_back.insert(resource.to_owned(), resources::text(resource, amount));
        }
    }
    let since = format!("{:.0}", record.since.0);
    let problems = record.problems.clone();
    DozeStatus { since, before_mib, after_mib, given_back, problems }
}

/// Builds the next status. `ready` returns the condition `Ready`, given the status's other fields.
fn build(
    observed: Observed<'_>,
    ready: impl FnOnce(&Status) -> State,
    path: Option<RequestPath>,
    old: &Status,
) -> Status {
    let Observed { inputs, latest, .. } = observed;
    let now = format!("{:.0}", latest.time);
    let observed_generation = inputs.object.metadata.generation.unwrap_or_default();
    let mut next = Status { path, ..inputs.scaled.status.clone() };
    if next.binding.is_some() {
        next = with_workload(observed, next);
    }

    let mut states = vec![(ConditionType::Ready, ready(&next))];
    states.extend(conditions::others(observed, &next));
    next.conditions.clear();
    for (r#type, (status, reason, message)) in states {
        let unchanged = old.conditions.iter().find(|old| old.r#type == r#type && old.status == status);
        let last_transition_time = unchanged.map_or(&now, |old| &old.last_transition_time).clone();
        next.conditions.push(Condition { r#type, status, reason, message, last_transition_time, observed_generation });
    }

    if let Some(needs) = &inputs.needs {
        next.needs.clone_from(needs);
    }
    next.observed_generation = observed_generation;
    next.ready_replicas = inputs.pods.all.iter().filter(|pod| pod.is_serving()).count() as i64;
    next.last_decision = last_decision(observed, old, &now);
    Status { state: conditions::summary(&next).to_owned(), ..next }
}

/// Updates the fields that describe the bound workload and its Services.
fn with_workload(observed: Observed<'_>, status: Status) -> Status {
    let Observed { inputs, latest, replicas, symptoms } = observed;
    let services = &inputs.services.bound;
    let mut restricted_addresses = Vec::new();
    if inputs.network.access.is_restricted() {
        for service in services {
            restricted_addresses.extend(service.info.spec.cluster_ips.clone().unwrap_or_default());
        }
    }
    Status {
        service_selector: inputs.narrow_selector().cloned(),
        template_labels: saved_selector::template_labels(inputs),
        client_affinity: services.iter().any(|service| service.info.has_client_affinity()),
        adopted_pods: adopted_pods::next(inputs, latest),
        template: template::next(inputs, latest, symptoms),
        sidecar_fallback: fallback::next(inputs, latest, symptoms),
        sidecar_blocked: inputs.network.access.blocked_sidecar.is_some(),
        sidecar_proven: fallback::proven(inputs),
        members: replicas.map_or(status.members, |current| members::count(inputs, latest, current)),
        fixed_members: members::are_fixed(inputs),
        single_replica: one_copy::is_single(inputs),
        shared_claim: one_copy::claim(inputs).map(str::to_owned),
        doze: inputs.pods.all.iter().find_map(|pod| pod.dozing()).map(doze),
        kept_awake: wanted::is_kept_awake(inputs, latest, replicas),
        last_pod: inputs.network.access.last_pod.clone(),
        restricted_addresses,
        ..status
    }
}

/// Returns the stored decision, unless the wanted replicas have changed.
fn last_decision(observed: Observed<'_>, old: &Status, time: &str) -> Option<Decision> {
    let Observed { inputs, latest, replicas, .. } = observed;
    if inputs.scaled.spec.is_scaled_by_keda() {
        return None;
    }
    let previous = old.last_decision.clone();
    if old.binding.is_none() {
        return previous;
    }
    // `wanted::replicas` is `None` while the workload does not exist. The autoscaler's last order then stands in.
    let as_ordered = latest.progress.order.as_ref().map(|order| Wanted::new(order.wanted.into(), order.reason));
    let Some(current) = wanted::replicas(inputs, latest, replicas).or(as_ordered) else { return previous };
    if previous.as_ref().is_some_and(|previous| previous.desired_replicas == current.replicas) {
        return previous;
    }
    Some(Decision { desired_replicas: current.replicas, reason: current.reason.to_owned(), time: time.to_owned() })
}
