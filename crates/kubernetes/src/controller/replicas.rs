//! Plans the replicas: the autoscaler's order, unless something holds them. No I/O.

use super::events::{EventReason, publish};
use super::inputs::Inputs;
use super::plan::{PROXY_DELAY, Plan, SLOW_POLL, Write};
use super::progress::Latest;
use super::selection::Selection;
use super::workload::Rollout;
use crate::api::Pause;
use crate::api::status::TriedTemplate;
use crate::doze::Record;
use crate::view::Stall;
use kube::runtime::events::EventType;
use policy::internal::Order;

/// Marks the pods to remove first. Any other value is the user's and stays.
pub(super) const IDLE_COST: &str = "-1001";
/// Marks a woken pod that cannot have its requests back.
pub(super) const SHRUNK_COST: &str = "-2147483647";

/// The replicas to have, and the cause in a word. `None` before the autoscaler's first order.
/// `replicas` are the current ones, or `None` if the workload does not exist.
pub(super) fn wanted(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>) -> Option<(i64, &'static str)> {
    let current = replicas?;
    let order = latest.progress.order.as_ref();
    let (ordered, reason) = match inputs.scaled.pause {
        // An HPA that came later owns the replicas, but it never scales from zero.
        _ if inputs.workload.has_hpa && current > 0 => return Some((current, "hpa")),
        Some(Pause::At(replicas)) => return Some((replicas.into(), "paused")),
        Some(Pause::Current) => return Some((current, "paused")),
        None if inputs.workload.has_hpa => return Some((1, "hpa")),
        None => with_doze(inputs, order?, current),
    };
    Some(match inputs.services.selection {
        Selection::Labelled if ordered < current => (current, "selector"),
        Selection::Ordinal(needed) if ordered > 0 && ordered < needed => (needed, "selector"),
        _ if ordered == 0 && is_untried(inputs) => (1, "new template"),
        _ if ordered == 0 && inputs.network.access.needs_pod => (1, "network policy"),
        _ => (ordered, reason),
    })
}

/// The order, as a node's cap or a lack of room changes it.
fn with_doze(inputs: &Inputs<'_>, order: &Order, current: i64) -> (i64, &'static str) {
    let any = |holds: fn(&Record) -> bool| inputs.pods.live().flat_map(|pod| &pod.doze).any(|it| holds(&it.record));
    let full_size = inputs.pods.live().filter(|pod| pod.is_serving() && pod.doze.is_none()).count() as i64;
    match i64::from(order.wanted) {
        _ if order.doze && any(|record| record.evicted) => (0, "doze cap"),
        // No pod is started only to doze.
        _ if order.doze && current == 0 => (0, "idle"),
        wanted if !order.doze && full_size < wanted && any(|record| record.replace) => (wanted + 1, "no room"),
        wanted => (wanted, order.reason),
    }
}

fn is_untried(inputs: &Inputs<'_>) -> bool {
    inputs
        .workload
        .info
        .as_ref()
        .zip(tried_template(inputs))
        .is_some_and(|(workload, tried)| workload.rollout != Rollout::Manual && workload.template != tried.hash)
}

/// The last template whose pods have become ready or have all failed. While an older pod serves beside
/// a failing one, the template stays untried: after a step to zero only the failing one would come back.
pub(super) fn tried_template(inputs: &Inputs<'_>) -> Option<TriedTemplate> {
    let stored = inputs.scaled.status.template.clone();
    let Some(workload) = &inputs.workload.info else { return stored };
    let tried = |failure| Some(TriedTemplate { hash: workload.template.clone(), failure });
    let is_new = stored.as_ref().is_some_and(|stored| stored.hash != workload.template);
    match (workload.rollout, inputs.pods.stall.as_ref()) {
        _ if stored.is_none() => tried(None),
        (Rollout::Proven, _) => tried(None),
        (Rollout::Started, Some(Stall::Failed(_, failure))) if is_new => tried(Some(failure.clone())),
        _ => stored,
    }
}

/// Writes the wanted replicas. The autoscaler decides that a service is idle, but the step
/// to zero is taken here, where it is known whether requests really reach an activator.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>, probe_passed: bool) -> Plan {
    let scaled = inputs.scaled;
    let progress = &latest.progress;
    let mut plan = Plan::default();
    let Some((current, (wanted, _))) = replicas.zip(wanted(inputs, latest, replicas)) else { return plan };
    if scaled.spec.is_scaled_by_keda() {
        return plan;
    }
    if wanted == current {
        plan.remember(move |progress, _| progress.settled_at = Some(current));
        return plan;
    }
    if scaled.route().is_some() && wanted == 0 {
        let grace = scaled.pause.map_or(scaled.settings.revision.bounds.grace.max(PROXY_DELAY), |_| PROXY_DELAY);
        let left = progress.proxied_since.map_or(SLOW_POLL, |since| grace.saturating_sub(latest.now - since));
        if !left.is_zero() {
            return Plan { recheck_after: Some(left), ..plan };
        } else if !probe_passed {
            return Plan { recheck_after: Some(SLOW_POLL), needs_probe: true, ..plan };
        }
    } else if scaled.route().is_some() && wanted < current && inputs.workload.sets_deletion_cost {
        // A ReplicaSet removes the pods with the lowest cost first.
        for pod in inputs.pods.live() {
            let goes_first = progress.order.as_ref().is_some_and(|order| order.go_first.contains(&pod.name.name));
            match (pod.deletion_cost.as_deref(), goes_first) {
                (None, true) => plan.writes.push(Write::DeletionCost(pod.name.clone(), Some(IDLE_COST))),
                (Some(IDLE_COST), false) => plan.writes.push(Write::DeletionCost(pod.name.clone(), None)),
                _ => {}
            }
        }
    }
    plan.writes.push(Write::Replicas(wanted));
    plan.remember(move |progress, _| progress.settled_at = Some(wanted));
    // The replicas have changed although our wish has not.
    if progress.settled_at == Some(wanted) {
        let note =
            format!("The replicas were changed to {current} and are {wanted} again; set spec.paused to scale by hand");
        plan.writes.push(publish(EventType::Warning, EventReason::ScaleUndone, &note));
    }
    plan
}
