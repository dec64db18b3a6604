//! A ScaledService's status, and the Events that its changes cause.

use super::reconcile::Pass;
use super::{Context, code, post_params};
use crate::api::{Condition, Decision, Invalid, RequestPath, ScaledServiceStatus, Stored};
use crate::cluster::errors;
use crate::inject;
use crate::signals::Health;
use crate::view::{self, Stall};
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::jiff::Timestamp;
use kube::Resource;
use kube::runtime::events::{Event, EventType};
use policy::internal::Order;
use policy::world::TroubleKind;

/// The API's limits for an Event.
const ACTION_BYTES_MAX: usize = 128;
const NOTE_BYTES_MAX: usize = 1024;

/// What a pass found.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) invalid: Option<Invalid>,
    pub(super) path: Option<RequestPath>,
    pub(super) order: Option<Order>,
}

/// A condition's status, reason and message.
type State = (&'static str, &'static str, String);

/// Writes the status if it has changed. It holds no load figures, so a service
/// at rest causes no writes.
pub(super) async fn report(pass: &Pass<'_>, observed: &Observed) -> kube::Result<()> {
    let old = pass.object.status.clone().unwrap_or_default();
    let new = build(pass, observed, &old, Timestamp::now());
    if new == old {
        return Ok(());
    }
    write(pass, new.clone()).await?;
    if let Some(decision) = new.last_decision.filter(|decision| old.last_decision.as_ref() != Some(decision)) {
        let note = format!("Desired replicas: {} ({})", decision.desired_replicas, decision.reason);
        publish(pass, EventType::Normal, "Scaled", &note).await;
    }
    for condition in new.conditions.iter().filter(|new| old.conditions.iter().all(|old| old.reason != new.reason)) {
        let kind = match (condition.r#type.as_str(), condition.status.as_str(), condition.reason.as_str()) {
            ("Ready", "True", _) => EventType::Normal,
            ("Ready", "False", _) | (_, _, "SignalFailed" | "StartFailed" | "StartTimeout" | "Unschedulable") => {
                EventType::Warning
            }
            _ => continue,
        };
        publish(pass, kind, &condition.reason, &condition.message).await;
    }
    Ok(())
}

/// Fails if the object has changed since the pass read it.
pub(super) async fn write(pass: &Pass<'_>, status: ScaledServiceStatus) -> kube::Result<()> {
    let (name, object) = (&pass.scaled.name, Stored { status: Some(status), ..pass.object.clone() });
    pass.context.api::<Stored>(name).replace_status(&name.name, &post_params(), &object).await.map(drop)
}

pub(super) async fn publish(pass: &Pass<'_>, type_: EventType, reason: &str, note: &str) {
    // The recorder merges Events that differ only in their note.
    let action = if reason == "Scaled" { note } else { "Reconcile" };
    record(pass.context, &pass.object.object_ref(&()), &event(type_, reason, action, note)).await;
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

fn build(pass: &Pass<'_>, observed: &Observed, old: &ScaledServiceStatus, now: Timestamp) -> ScaledServiceStatus {
    let time = format!("{now:.0}");
    let observed_generation = pass.object.metadata.generation.unwrap_or_default();
    let mut states = vec![("Ready", ready(pass, observed))];
    if old.binding.is_some() {
        states.push(("Active", active(pass, observed, now)));
    }
    if let Some(route) = pass.scaled.route() {
        let expected = inject::summary(&pass.scaled.name.name, &pass.scaled.settings, &route.port);
        states.push(("SidecarInjected", sidecar(pass, &expected)));
    }
    states.extend(pass.context.signals.health(&pass.scaled.name).map(|health| ("SignalsHealthy", signals(health))));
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
    let decision = observed.order.as_ref().filter(|order| decided != Some(order.wanted.into())).map(|order| Decision {
        desired_replicas: order.wanted.into(),
        reason: order.reason.to_owned(),
        time: time.clone(),
    });
    ScaledServiceStatus {
        observed_generation,
        conditions: conditions.collect(),
        ready_replicas: pass.pods.iter().map(|pod| i64::from(pod.is_serving())).sum(),
        path: observed.path,
        last_decision: decision.or_else(|| old.last_decision.clone()).filter(|_| !pass.scaled.spec.is_scaled_by_keda()),
        binding: old.binding.clone(),
    }
}

fn ready(pass: &Pass<'_>, observed: &Observed) -> State {
    match (&observed.invalid, observed.path) {
        (Some(invalid), _) => ("False", invalid.reason, invalid.to_string()),
        (None, _) if pass.scaled.route().is_none() => ("True", "Managed", "Signals scale the workload".to_owned()),
        (None, None) => ("Unknown", "Pending", "Waiting for the activators to take over the Service".to_owned()),
        (None, Some(_)) if pass.scaled.spec.is_scaled_by_keda() => {
            ("True", "Managed", "Requests are held and counted; KEDA scales the workload".to_owned())
        }
        (None, Some(_)) => ("True", "Managed", "Requests to the Service scale the workload".to_owned()),
    }
}

fn active(pass: &Pass<'_>, observed: &Observed, now: Timestamp) -> State {
    let is_worker = pass.scaled.route().is_none();
    let is_idle = observed.order.as_ref().map_or(pass.pods.is_empty(), |order| order.wanted == 0);
    let is_stateful = pass.scaled.binding.as_ref().is_some_and(|binding| binding.target.kind == "StatefulSet");
    let old_pod = pass.pods.iter().find(|pod| pod.terminating).filter(|_| is_stateful && !is_idle);
    match view::stall(pass.pods, pass.scaled.settings.revision.bounds.progress_deadline, now) {
        Some(Stall::Failed(TroubleKind::StartFailed, text)) => ("False", "StartFailed", text),
        Some(Stall::Failed(TroubleKind::StartTimeout, text)) => ("False", "StartTimeout", text),
        Some(Stall::Unschedulable(text)) => ("Unknown", "Unschedulable", text),
        None if pass.pods.iter().any(|pod| pod.is_serving()) => ("True", "Serving", "Pods are ready".to_owned()),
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

fn sidecar(pass: &Pass<'_>, expected: &str) -> State {
    let sidecars = || pass.pods.iter().filter(|pod| !pod.terminating).map(|pod| pod.sidecar.as_deref());
    let (status, reason, message) = if !pass.scaled.spec.sidecar {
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
