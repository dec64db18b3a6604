//! Plans the start and the end of a binding. No I/O.

use super::events::{EventReason, publish};
use super::objects::Manager;
use super::plan::{FAST_POLL, Inputs, PROXY_DELAY, Plan, Resolved, Routed, Write};
use super::progress::Progress;
use super::{adopt, slices, status};
use crate::api::condition::Reason;
use crate::api::spec::ScaledService;
use crate::api::status::{Binding, Status};
use crate::names::FINALIZER;
use crate::view::Stall;
use kube::ResourceExt;
use kube::runtime::events::EventType;
use serde_json::json;
use std::time::{Duration, Instant};

/// How long to wait for a ready pod, or for a write to be allowed. A broken workload must not block deletion.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// While it is due, nothing is routed or scaled. So no object of the user's changes
/// before the finalizer and the original replicas are stored.
pub(super) fn is_due(inputs @ Inputs { object, scaled, .. }: &Inputs<'_>) -> bool {
    let is_stored = |new: &Resolved| {
        scaled.status.binding.as_ref() == Some(&new.binding) && scaled.status.additional_routes == new.additional_routes
    };
    match &inputs.resolved {
        Some(new) => !is_stored(new) || !has_finalizer(*object),
        None => scaled.deleting || (must_let_go(inputs) && (scaled.status.binding.is_some() || has_finalizer(*object))),
    }
}

/// Whether the binding must end although the ScaledService stays.
fn must_let_go(inputs: &Inputs<'_>) -> bool {
    inputs
        .invalid
        .as_ref()
        .is_some_and(|invalid| [Reason::Uninstalling, Reason::SelectorMismatch].contains(&invalid.reason))
}

pub(super) fn plan(inputs: &Inputs<'_>) -> Plan {
    let Inputs { object, scaled, .. } = *inputs;
    let mut plan = Plan { recheck_after: Some(FAST_POLL), ..Plan::default() };
    let mut status = Status { app_address: scaled.status.app_address, ..object.status.clone().unwrap_or_default() };
    let all: Vec<_> = inputs.services.iter().collect();
    match (&inputs.resolved, &scaled.status.binding) {
        (None, _) if scaled.deleting && !has_finalizer(object) => plan.recheck_after = None,
        (None, Some(old)) if !release(inputs, old, &all, &mut plan) => {}
        (None, Some(_)) if !scaled.deleting => {
            let Status { observed_generation, conditions, ready_replicas, app_address, .. } = status;
            let status = Status { observed_generation, conditions, ready_replicas, app_address, ..Status::default() };
            plan.writes.push(Write::Status(status.into()));
        }
        (None, _) => {
            plan.writes.push(set_finalizer(object, false));
            plan.recheck_after = None;
        }
        (Some(_), _) if !has_finalizer(object) => plan.writes.push(set_finalizer(object, true)),
        (Some(Resolved { binding, additional_routes }), old) => {
            let stays = |name: &str| binding.route.iter().chain(additional_routes).any(|route| route.service == name);
            let dropped: Vec<_> = all.into_iter().filter(|service| !stays(&service.info.name.name)).collect();
            let is_new_service =
                old.as_ref().is_some_and(|old| old.route.is_some() && old.service() != binding.service());
            match old {
                Some(old) if (is_new_service || !dropped.is_empty()) && !release(inputs, old, &dropped, &mut plan) => {
                    return plan;
                }
                Some(_) if is_new_service => status.path = None,
                Some(old) if old.target != binding.target => plan.writes.extend(restore_replicas(inputs, old)),
                _ => {}
            }
            (status.binding, status.additional_routes) = (Some(binding.clone()), additional_routes.clone());
            plan.writes.push(Write::Status(status.into()));
        }
    }
    plan
}

/// Follows a plan that failed with `error`. The status names it, and after [`WAIT_MAX`] a deletion
/// goes on without that write. None of these writes depends on the one before.
pub(super) fn after_failure(inputs: &Inputs<'_>, error: &str) -> Vec<Write> {
    if !inputs.scaled.deleting || inputs.progress.releasing_since.is_none_or(|since| inputs.now - since < WAIT_MAX) {
        let mut plan = Plan { writes: status::handover_failed(inputs, error), ..Plan::default() };
        if inputs.scaled.deleting {
            plan.remember(|progress, now| _ = progress.releasing_since.get_or_insert(now));
        }
        return plan.writes;
    }
    let note = format!("Not everything could be restored, so check the replicas and the Service's selector: {error}");
    let mut writes = vec![publish(EventType::Warning, EventReason::RestoreFailed, &note)];
    for Routed { info, slices, .. } in &inputs.services {
        writes
            .extend(info.saved_selector.as_ref().and(info.meant_selector.as_ref()).map(|it| adopt::restore(info, it)));
        writes.extend(slices::writes(slices, Vec::new()));
    }
    writes.push(set_finalizer(inputs.object, false));
    writes
}

pub(super) fn has_finalizer(object: &impl ResourceExt) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

fn set_finalizer(object: &ScaledService, present: bool) -> Write {
    let others = object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != FINALIZER);
    let finalizers: Vec<&str> = others.chain(present.then_some(FINALIZER)).collect();
    Write::Finalizers(json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": finalizers}}))
}

/// Hands `services` back without dropping a request: replicas first, then the selectors,
/// and our EndpointSlices last. True if the plan completes that.
fn release(inputs: &Inputs<'_>, binding: &Binding, services: &[&Routed], plan: &mut Plan) -> bool {
    let Inputs { scaled, pods, progress, .. } = inputs;
    let elapsed = |since: Option<Instant>| since.map_or(Duration::ZERO, |since| inputs.now - since);
    plan.remember(|progress, now| _ = progress.releasing_since.get_or_insert(now));
    let keeps_main = inputs.resolved.as_ref().is_some_and(|new| new.binding.service() == binding.service());
    plan.writes.extend(restore_replicas(inputs, binding).filter(|_| !keeps_main || inputs.replicas == Some(0)));
    // Nothing would give a dozing pod its requests back once Zeroscale is gone.
    if !keeps_main && inputs.live_pods().any(|pod| pod.doze.is_some()) && elapsed(progress.releasing_since) < WAIT_MAX {
        return false;
    }
    let is_broken = matches!(inputs.stall(), Some(Stall::Failed(..)));
    let stays_at_zero = scaled.spec.is_scaled_by_keda() && pods.is_empty();
    // A Service that selects other pods does not depend on ours.
    let is_needed = inputs.invalid.as_ref().is_none_or(|invalid| invalid.reason != Reason::SelectorMismatch);
    let may_wait = !services.is_empty()
        && inputs.replicas.is_some()
        && !(is_broken || stays_at_zero)
        && elapsed(progress.releasing_since) < WAIT_MAX;
    if may_wait && is_needed && !inputs.routed_pods().iter().any(|pod| pod.is_serving()) {
        return false;
    }
    // Nothing would write the endpoints of a Service without a selector once Zeroscale is gone.
    let is_leaving = inputs.invalid.as_ref().is_some_and(|invalid| invalid.reason == Reason::Uninstalling);
    let of_workload = Some(scaled.match_labels()).filter(|labels| is_leaving && !labels.is_empty());
    let unrestored = services.iter().filter(|it| it.info.saved_selector.is_some() || it.info.selector().is_none());
    let restoring: Vec<_> = unrestored
        .filter_map(|it| Some(adopt::restore(&it.info, it.info.meant_selector.as_ref().or(of_workload.as_ref())?)))
        .collect();
    let is_unlisted = |it: &&Routed| {
        it.info.selector().is_some()
            && !it.slices.iter().any(|slice| slice.manager == Manager::Selector && slice.has_ready)
    };
    if !restoring.is_empty() || (may_wait && services.iter().any(is_unlisted)) {
        plan.writes.extend(restoring);
        return false;
    }
    for Routed { info, slices, endpoints } in services {
        if info.selector().is_none() {
            let note = format!("Service {} has no selector, so it is left without endpoints", info.name.name);
            plan.writes.push(publish(EventType::Warning, EventReason::NoSelector, &note));
            plan.writes.extend(endpoints.as_ref().map(|_| Write::DeleteEndpoints(info.name.clone())));
        }
        plan.writes.extend(slices::writes(slices, Vec::new()));
    }
    // The revision must outlast the routes and proxy rules that still lead to it.
    plan.remember(|progress, now| _ = progress.released_since.get_or_insert(now));
    if may_wait && elapsed(progress.released_since) < PROXY_DELAY {
        return false;
    }
    plan.remember(|progress, _| *progress = Progress::default());
    true
}

/// Restores at least one replica, because nothing would wake the workload again, unless KEDA scales it.
fn restore_replicas(inputs: &Inputs<'_>, binding: &Binding) -> Option<Write> {
    let current = inputs.replicas?;
    let original = binding.original_replicas.max(1);
    let is_scaled_elsewhere = inputs.scaled.spec.is_scaled_by_keda() || (inputs.has_hpa && current > 0);
    (current != original && !is_scaled_elsewhere).then_some(Write::Replicas(original))
}
