//! Plans the start and the end of a binding. No I/O.

use super::objects::Manager;
use super::plan::{FAST_POLL, Inputs, PROXY_DELAY, Plan, Write};
use super::{Progress, adopt, slices, status};
use crate::api::{Binding, Stored};
use crate::names::FINALIZER;
use kube::ResourceExt;
use kube::runtime::events::EventType;
use serde_json::json;
use std::time::{Duration, Instant};

/// How long to wait for a ready pod. A broken workload must not block deletion.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// While it is due, nothing is routed or scaled. So no object of the user's changes
/// before the finalizer and the original replicas are stored.
pub(super) fn is_due(Inputs { object, scaled, resolved, .. }: &Inputs<'_>) -> bool {
    scaled.deleting || (resolved.is_some() && (*resolved != scaled.binding || !has_finalizer(object)))
}

pub(super) fn plan(inputs: &Inputs<'_>) -> Plan {
    let Inputs { object, scaled, .. } = inputs;
    let mut plan = Plan { recheck_after: Some(FAST_POLL), ..Plan::default() };
    match (scaled.deleting, has_finalizer(object)) {
        (true, false) => plan.recheck_after = None,
        (true, true) => {
            if scaled.binding.as_ref().is_none_or(|binding| release(inputs, binding, &mut plan)) {
                plan.writes.push(set_finalizer(object, false));
                plan.recheck_after = None;
            }
        }
        (false, false) => plan.writes.push(set_finalizer(object, true)),
        (false, true) => {
            let Some(new) = &inputs.resolved else { return plan };
            let mut status = object.status.clone().unwrap_or_default();
            match status.binding.replace(new.clone()) {
                Some(old) if old.route.is_some() && old.service() != new.service() => {
                    if !release(inputs, &old, &mut plan) {
                        return plan;
                    }
                    status.path = None;
                }
                Some(old) if old.target != new.target => plan.writes.extend(restore_replicas(inputs, &old)),
                _ => {}
            }
            plan.writes.push(Write::Status(status.into()));
        }
    }
    plan
}

pub(super) fn has_finalizer(object: &Stored) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

fn set_finalizer(object: &Stored, present: bool) -> Write {
    let others = object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != FINALIZER);
    let finalizers: Vec<&str> = others.chain(present.then_some(FINALIZER)).collect();
    Write::Finalizers(json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": finalizers}}))
}

/// Hands a workload and its Service back without dropping a request: replicas first, then
/// the selector, and our EndpointSlices last. True if the plan completes that.
fn release(inputs: &Inputs<'_>, binding: &Binding, plan: &mut Plan) -> bool {
    let Inputs { scaled, pods, slices, progress, .. } = inputs;
    let elapsed = |since: Option<Instant>| since.map_or(Duration::ZERO, |since| inputs.now - since);
    plan.remember(|progress, now| _ = progress.releasing_since.get_or_insert(now));
    plan.writes.extend(restore_replicas(inputs, binding));
    if let Some(service) = &inputs.service {
        let is_broken = !pods.is_empty() && pods.iter().all(|pod| pod.failure.is_some());
        let stays_at_zero = scaled.spec.is_scaled_by_keda() && pods.is_empty();
        let may_wait =
            inputs.replicas.is_some() && !is_broken && !stays_at_zero && elapsed(progress.releasing_since) < WAIT_MAX;
        if may_wait && !pods.iter().any(|pod| pod.is_serving()) {
            return false;
        }
        if service.saved_selector.is_some() {
            plan.writes.push(adopt::restore(service));
            return false;
        }
        if service.selector().is_none() {
            let note = format!("Service {} has no selector, so it is left without endpoints", service.name.name);
            plan.writes.push(status::publish(EventType::Warning, "NoSelector", &note));
        } else if may_wait && !slices.iter().any(|slice| slice.manager == Manager::Selector && slice.has_ready) {
            return false;
        }
        plan.writes.extend(slices::writes(slices, Vec::new()));
        // The revision must outlast the routes and proxy rules that still lead to it.
        plan.remember(|progress, now| _ = progress.released_since.get_or_insert(now));
        if may_wait && elapsed(progress.released_since) < PROXY_DELAY {
            return false;
        }
    }
    plan.remember(|progress, _| *progress = Progress::default());
    true
}

/// Restores at least one replica, because nothing would wake the workload again, unless KEDA scales it.
fn restore_replicas(inputs: &Inputs<'_>, binding: &Binding) -> Option<Write> {
    let (current, original) = (inputs.replicas?, binding.original_replicas.max(1));
    let is_scaled_elsewhere = inputs.scaled.spec.is_scaled_by_keda() || (inputs.has_hpa && current > 0);
    (current != original && !is_scaled_elsewhere).then_some(Write::Replicas(original))
}
