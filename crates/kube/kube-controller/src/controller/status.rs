//! A ScaledService's next status. No I/O.

use super::conditions::{self, Observed, State};
use super::stop::{self, Stop};
use super::wanted::{self, Wanted};
use super::{adopted_pods, fallback, saved_selector, template, undrained};
use kube_api::inject::resources;
use kube_api::resource::condition::{Condition, ConditionType};
use kube_api::resource::status::{Decision, DozeStatus, RequestPath, Status};
use kube_checks::{members, one_copy, sleep};
use kube_watch::doze::{CPU, Dozing, MEMORY};
use std::collections::BTreeMap;

/// Returns the next status, still without its conditions and their summary. `old` is the one on the API server.
pub(super) fn fields(observed: Observed<'_>, old: &Status, path: Option<RequestPath>) -> Status {
    let inputs = observed.inputs;
    let mut next = Status { path, ..inputs.scaled.status.clone() };
    if next.binding.is_some() {
        next = with_workload(observed, next);
    }
    if let Some(needs) = &inputs.needs {
        next.needs.clone_from(needs);
    }
    next.observed_generation = inputs.object.metadata.generation.unwrap_or_default();
    next.ready_replicas = inputs.pods.all.iter().filter(|pod| pod.is_serving()).count() as i64;
    next.last_decision = last_decision(observed, old);
    next
}

/// Completes the result of [`fields`]. `ready` is the condition `Ready`.
pub(super) fn with_conditions(observed: Observed<'_>, old: &Status, mut next: Status, ready: State) -> Status {
    let mut states = vec![(ConditionType::Ready, ready)];
    states.extend(conditions::others(observed, &next));
    let observed_generation = next.observed_generation;
    let condition = |(r#type, (status, reason, message))| {
        let unchanged = old.conditions.iter().find(|old| old.r#type == r#type && old.status == status);
        let last_transition_time = unchanged.map_or_else(|| now(observed), |old| old.last_transition_time.clone());
        Condition { r#type, status, reason, message, last_transition_time, observed_generation }
    };
    next.conditions = states.into_iter().map(condition).collect();
    next.state = conditions::summary(&next).to_owned();
    next
}

fn now(observed: Observed<'_>) -> String {
    format!("{:.0}", observed.latest.time)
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
    let awake_replicas = replicas.unwrap_or(inputs.pods.live().count() as i64);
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
        shared_claim: one_copy::limiting_claim(inputs).map(str::to_owned),
        keeps_replicas: keeps_replicas(observed),
        sleep_announced: undrained::next(inputs, latest, replicas),
        stopped: replicas.is_some_and(|current| stop::of(inputs, latest, current) == Some(Stop::Certain)),
        awake_for: sleep::awake_for(inputs, awake_replicas).map(str::to_owned),
        doze: inputs.pods.all.iter().find_map(|pod| pod.dozing()).map(doze),
        kept_awake: wanted::is_kept_awake(inputs, latest, replicas),
        last_pod: inputs.network.access.last_pod.clone(),
        restricted_addresses,
        restricted_ports: inputs.network.access.restricted_ports(inputs.scaled),
        closed: inputs.misplaced_guards().is_some(),
        ..status
    }
}

fn keeps_replicas(Observed { inputs, latest, replicas, symptoms }: Observed<'_>) -> bool {
    match replicas {
        None => false,
        Some(0) => stop::of(inputs, latest, 0) == Some(Stop::Possible),
        Some(_) => {
            let is_wanted = wanted::replicas(inputs, latest, replicas).is_none_or(|wanted| wanted.replicas > 0);
            is_wanted && !inputs.scaled.spec.is_scaled_by_keda() && !fallback::is_restart_due(inputs, latest, symptoms)
        }
    }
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

/// Returns the stored decision, unless the wanted replicas have changed.
fn last_decision(observed: Observed<'_>, old: &Status) -> Option<Decision> {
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
    Some(Decision { desired_replicas: current.replicas, reason: current.reason.to_owned(), time: now(observed) })
}
