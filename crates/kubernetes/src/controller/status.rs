//! A ScaledService's status, and the Events that its changes cause.

use super::plan::{FAST_POLL, Inputs, Plan, SLOW_POLL, Write};
use super::{Context, bind, code};
use crate::api::{Condition, Decision, Invalid, RequestPath, ScaledServiceStatus as Status};
use crate::cluster::errors;
use crate::inject;
use crate::signals::Health;
use crate::view::{self, Stall};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType};
use policy::world::TroubleKind;

/// The API's limits for an Event.
const ACTION_BYTES_MAX: usize = 128;
const NOTE_BYTES_MAX: usize = 1024;

/// A condition's status, reason and message.
type State = (&'static str, &'static str, String);

/// Plans the status from the results of the pass's other plans. Fails if the pass must be retried.
pub(super) fn plan(
    inputs: &Inputs<'_>,
    routing: kube::Result<Plan>,
    scaling: kube::Result<Plan>,
) -> kube::Result<Plan> {
    let mut invalid = inputs.invalid.clone();
    let is_unavailable = invalid.as_ref().is_some_and(|invalid| invalid.reason == bind::UNAVAILABLE);
    let (path, mut next) = (routing.as_ref().map_or(inputs.scaled.path, |plan| plan.path), None);
    match routing.and(scaling) {
        Ok(plan) => next = plan.recheck_after,
        Err(error) if matches!(code(&error), Some(400 | 403 | 422)) => {
            invalid.get_or_insert(Invalid::new("WriteDenied", "spec", errors::message(&error)));
        }
        // The status must be written, and it names this cause.
        Err(error) if code(&error) == Some(503) && is_unavailable => {}
        Err(error) => return Err(error),
    }
    if inputs.pods.iter().any(|pod| pod.started.is_some() && !pod.was_ready) {
        next = Some(next.map_or(SLOW_POLL, |next| next.min(SLOW_POLL)));
    } else if invalid.is_none() && path.is_none() && inputs.scaled.route().is_some() {
        next = Some(FAST_POLL);
    }
    let old = inputs.object.status.clone().unwrap_or_default();
    let writes = writes(&old, build(inputs, ready(inputs, invalid.as_ref(), path), path, &old));
    Ok(Plan { writes, recheck_after: next, refusal: invalid.map(|invalid| invalid.reason), ..Plan::default() })
}

/// A changed status, and then its Events. It holds no load figures, so a service at rest causes no writes.
fn writes(old: &Status, new: Status) -> Vec<Write> {
    if new == *old {
        return Vec::new();
    }
    let mut writes = vec![Write::Status(new.clone().into())];
    if let Some(decision) = new.last_decision.filter(|decision| old.last_decision.as_ref() != Some(decision)) {
        let note = format!("Desired replicas: {} ({})", decision.desired_replicas, decision.reason);
        writes.push(publish(EventType::Normal, "Scaled", &note));
    }
    for condition in new.conditions.iter().filter(|new| old.conditions.iter().all(|old| old.reason != new.reason)) {
        let kind = match (condition.r#type.as_str(), condition.status.as_str(), condition.reason.as_str()) {
            ("Ready", "True", _) => EventType::Normal,
            ("Ready", "False", _) | (_, _, "SignalFailed" | "StartFailed" | "StartTimeout" | "Unschedulable") => {
                EventType::Warning
            }
            _ => continue,
        };
        writes.push(publish(kind, &condition.reason, &condition.message));
    }
    writes
}

pub(super) fn publish(type_: EventType, reason: &str, note: &str) -> Write {
    // The recorder merges Events that differ only in their note.
    let action = if reason == "Scaled" { note } else { "Reconcile" };
    Write::Event(event(type_, reason, action, note))
}

pub(super) fn event(type_: EventType, reason: &str, action: &str, note: &str) -> Event {
    let cut = |text: &str, bytes| text[..text.floor_char_boundary(bytes)].to_owned();
    let (action, note) = (cut(action, ACTION_BYTES_MAX), Some(cut(note, NOTE_BYTES_MAX)));
    Event { type_, reason: reason.to_owned(), note, action, secondary: None }
}

pub(super) async fn record(context: &Context, object: &ObjectReference, event: &Event) {
    // A namespace that is being deleted forbids new Events.
    if let Err(error) = context.events.publish(event, object).await
        && code(&error) != Some(403)
    {
        tracing::warn!(
            namespace = object.namespace,
            name = object.name,
            error = errors::message(&error),
            "cannot publish an Event"
        );
    }
}

fn build(inputs: &Inputs<'_>, ready: State, path: Option<RequestPath>, old: &Status) -> Status {
    let time = format!("{:.0}", inputs.time);
    let observed_generation = inputs.object.metadata.generation.unwrap_or_default();
    let mut states = vec![("Ready", ready)];
    if old.binding.is_some() {
        states.push(("Active", active(inputs)));
    }
    if let Some(route) = inputs.scaled.route() {
        let expected = inject::summary(&inputs.scaled.name.name, &inputs.scaled.settings, &route.port);
        states.push(("SidecarInjected", sidecar(inputs, &expected)));
    }
    states.extend(inputs.health.clone().map(|health| ("SignalsHealthy", signals(health))));
    let conditions = states.into_iter().map(|(kind, (status, reason, message))| {
        let same = old.conditions.iter().find(|old| old.r#type == kind && old.status == status);
        Condition {
            r#type: kind.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message,
            last_transition_time: same.map_or(&time, |old| &old.last_transition_time).clone(),
            observed_generation,
        }
    });
    let decided = old.last_decision.as_ref().map(|decision| decision.desired_replicas);
    let order = inputs.progress.order.as_ref().filter(|_| old.binding.is_some());
    let decision = order.filter(|order| decided != Some(order.wanted.into())).map(|order| Decision {
        desired_replicas: order.wanted.into(),
        reason: order.reason.to_owned(),
        time: time.clone(),
    });
    Status {
        observed_generation,
        conditions: conditions.collect(),
        ready_replicas: inputs.pods.iter().map(|pod| i64::from(pod.is_serving())).sum(),
        path,
        last_decision: decision.or(old.last_decision.clone()).filter(|_| !inputs.scaled.spec.is_scaled_by_keda()),
        binding: old.binding.clone(),
    }
}

fn ready(inputs: &Inputs<'_>, invalid: Option<&Invalid>, path: Option<RequestPath>) -> State {
    match (invalid, path) {
        (Some(invalid), _) => ("False", invalid.reason, invalid.to_string()),
        (None, _) if inputs.scaled.route().is_none() => ("True", "Managed", "Signals scale the workload".to_owned()),
        (None, None) => ("Unknown", "Pending", "Waiting for the activators to take over the Service".to_owned()),
        (None, Some(_)) if inputs.scaled.spec.is_scaled_by_keda() => {
            ("True", "Managed", "Requests are held and counted; KEDA scales the workload".to_owned())
        }
        (None, Some(_)) => ("True", "Managed", "Requests to the Service scale the workload".to_owned()),
    }
}

fn active(inputs: &Inputs<'_>) -> State {
    let is_worker = inputs.scaled.route().is_none();
    let is_idle = inputs.progress.order.as_ref().map_or(inputs.pods.is_empty(), |order| order.wanted == 0);
    let is_stateful = inputs.scaled.binding.as_ref().is_some_and(|binding| binding.target.kind == "StatefulSet");
    let old_pod = inputs.pods.iter().find(|pod| pod.terminating).filter(|_| is_stateful && !is_idle);
    match view::stall(&inputs.pods, inputs.scaled.settings.revision.bounds.progress_deadline, inputs.time) {
        Some(Stall::Failed(TroubleKind::StartFailed, text)) => ("False", "StartFailed", text),
        Some(Stall::Failed(TroubleKind::StartTimeout, text)) => ("False", "StartTimeout", text),
        Some(Stall::Unschedulable(text)) => ("Unknown", "Unschedulable", text),
        None if inputs.pods.iter().any(|pod| pod.is_serving()) => ("True", "Serving", "Pods are ready".to_owned()),
        None if let Some(pod) = old_pod => {
            ("Unknown", "Starting", format!("The StatefulSet waits until its old pod {} has stopped", pod.name.name))
        }
        None if is_idle && is_worker => ("False", "Idle", "Scaled to zero until a trigger is active".to_owned()),
        None if is_worker => ("Unknown", "Starting", "No pod is ready yet".to_owned()),
        None if is_idle => ("False", "Idle", "Scaled to zero until the next request".to_owned()),
        None => ("Unknown", "Starting", "Requests wait for the first ready pod".to_owned()),
    }
}

fn signals((health, is_complete): (Health, bool)) -> State {
    let failures = health.iter().filter_map(|(signal, error)| Some(format!("{signal}: {}", error.as_ref()?)));
    match failures.collect::<Vec<_>>().join("; ") {
        failures if !failures.is_empty() => ("False", "SignalFailed", failures),
        _ if is_complete => ("True", "Read", "The last reading of every signal succeeded".to_owned()),
        _ => ("Unknown", "NotReadYet", "Some signals have not been read yet".to_owned()),
    }
}

fn sidecar(inputs: &Inputs<'_>, expected: &str) -> State {
    let sidecars = || inputs.pods.iter().filter(|pod| !pod.terminating).map(|pod| pod.sidecar.as_deref());
    let (status, reason, message) = if !inputs.scaled.spec.sidecar {
        ("False", "Disabled", "spec.sidecar is false, so the activators stay in the path")
    } else if sidecars().next().is_none() {
        ("Unknown", "NoPods", "There are no pods")
    } else if sidecars().any(|sidecar| sidecar.is_none()) {
        (
            "False",
            "Missing",
            "Some pods have no sidecar; new pods get one if the namespace has the label zeroscale.dev/inject=enabled",
        )
    } else if sidecars().any(|sidecar| sidecar != Some(expected)) {
        (
            "False",
            "Outdated",
            "Some sidecars have an earlier limit, timeout or port; restart the workload to update them",
        )
    } else {
        ("True", "Injected", "Every pod has a current sidecar")
    };
    (status, reason, message.to_owned())
}
