//! Plans the replicas: the autoscaler's order, unless something holds them. No I/O.

use super::events::{EventReason, publish};
use super::plan::{PROXY_DELAY, Plan, SLOW_POLL, Write};
use super::{adopted_pods, outside, overruled, template};
use kube::runtime::events::EventType;
use kube_api::resource::Pause;
use kube_state::inputs::Inputs;
use kube_state::progress::{Latest, Progress};
use kube_state::selection::Selection;
use kube_state::{one_copy, ports, stateful};
use kube_watch::cluster::pod::{IDLE_COST, PodInfo};
use kube_watch::doze::Record;
use model::service::Order;

/// The replicas to have, and the cause in a word. `None` before the autoscaler's first order.
/// `replicas` are the current ones, or `None` if the workload does not exist.
pub(super) fn wanted(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>) -> Option<(i64, &'static str)> {
    let current = replicas?;
    let order = latest.progress.order.as_ref();
    let for_needs = order.map_or(0, |order| order.for_needs.into());
    wanted_after(inputs, latest, current, order.map(|order| with_doze(inputs, order, current)), for_needs)
}

/// Whether the workload would have a pod even without any load, so that its dependencies must run too.
pub(super) fn is_kept_awake(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>) -> bool {
    let when_idle = |current| match inputs.scaled.spec.is_scaled_by_keda() {
        true => Some(current),
        false => wanted_after(inputs, latest, current, Some((0, "idle")), 0).map(|(wanted, _)| wanted),
    };
    !inputs.scaled.spec.needs.is_empty() && replicas.and_then(when_idle) > Some(0)
}

/// `for_needs` of the ordered pods are there only for other services.
fn wanted_after(
    inputs: &Inputs<'_>,
    latest: &Latest,
    current: i64,
    order: Option<(i64, &'static str)>,
    for_needs: i64,
) -> Option<(i64, &'static str)> {
    let (wanted, reason) = wanted_without_state(inputs, latest, current, order, for_needs)?;
    let is_ours_to_choose = inputs.scaled.pause.is_none() && !inputs.workload.has_hpa;
    let members = stateful::members(inputs, current).map(|members| inputs.scaled.spec.scaling.allows_of(members));
    let (wanted, reason) = match members {
        Some(members) if is_ours_to_choose && (1..members).contains(&wanted) => (members, "members"),
        _ => (wanted, reason),
    };
    let wanted = one_copy::limit(inputs, wanted, current);
    if wanted < current && stateful::risks_claims(inputs) {
        return Some((current, "claims"));
    }
    Some(outside::hold(inputs, latest, wanted).map_or((wanted, reason), |theirs| (theirs, "set by another")))
}

fn wanted_without_state(
    inputs: &Inputs<'_>,
    latest: &Latest,
    current: i64,
    order: Option<(i64, &'static str)>,
    for_needs: i64,
) -> Option<(i64, &'static str)> {
    let (ordered, reason) = match inputs.scaled.pause {
        // An HPA that came later owns the replicas, but it never scales from zero.
        _ if inputs.workload.has_hpa && current > 0 => return Some((current, "hpa")),
        Some(Pause::At(replicas)) => return Some((replicas.into(), "paused")),
        Some(Pause::Current) => {
            let asked_for = overruled::pending(inputs, latest).map(|overruled| overruled.replicas.into());
            return Some((asked_for.unwrap_or(current), "paused"));
        }
        None if inputs.workload.has_hpa => return Some((1, "hpa")),
        None => order?,
    };
    let has_lost_route = inputs.scaled.routes().any(|route| ports::is_lost(inputs, route));
    // After a step to zero, the next request would start a pod beside that one.
    if ordered == 0 && current > 0 && one_copy::is_stranded(inputs) {
        return Some((1, "lost node"));
    }
    Some(match inputs.services.selection {
        _ if has_lost_route && ordered < current.max(1) => (current.max(1), "port"),
        Selection::Labelled if ordered < current => (current, "selector"),
        // Adopted pods of two services that need each other would otherwise keep each other for good.
        _ if let Some(hold) = adopted_pods::hold(inputs, latest, ordered - for_needs, current)
            && hold.replicas > 0 =>
        {
            (hold.replicas.max(ordered), "adoption")
        }
        Selection::Ordinal(needed) if ordered > 0 && ordered < needed => (needed, "selector"),
        _ if ordered == 0 && template::needs_pod(inputs, latest, current) => (1, "new template"),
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

/// Marks the pods that should go first. A ReplicaSet removes those with the lowest cost.
fn deletion_costs(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> Vec<Write> {
    let order = latest.progress.order.as_ref();
    let own = order.map(|order| with_doze(inputs, order, current).0 - i64::from(order.for_needs));
    let hold = own.and_then(|own| adopted_pods::hold(inputs, latest, own, current));
    let adopted = inputs.adopted_pods(adopted_pods::next(inputs, latest).as_ref());
    let goes_first = |pod: &PodInfo| match hold.as_ref().and_then(|hold| hold.removed.as_ref()) {
        Some(removed) => pod.name == *removed,
        // These seem idle, whatever they do.
        None if !adopted.is_empty() => adopted.iter().all(|old| old.uid != pod.uid),
        None => order.is_some_and(|order| order.go_first.contains(&pod.name.name)),
    };
    let writes = inputs.pods.live().filter_map(|pod| match (pod.deletion_cost.as_deref(), goes_first(pod)) {
        (None, true) => Some(Write::DeletionCost(pod.name.clone(), Some(IDLE_COST))),
        (Some(IDLE_COST), false) => Some(Write::DeletionCost(pod.name.clone(), None)),
        _ => None,
    });
    writes.collect()
}

/// Writes the wanted replicas. The autoscaler decides that a service is idle, but the step
/// to zero is taken here, where it is known whether requests really reach an activator.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>, probe_passed: bool) -> Plan {
    let scaled = inputs.scaled;
    let progress = &latest.progress;
    let mut plan = Plan::default();
    adopted_pods::time(inputs, latest, &mut plan);
    if scaled.spec.is_scaled_by_keda() {
        return plan;
    }
    plan.recheck_after = plan.recheck_after.into_iter().chain(outside::time_left(inputs, latest)).min();
    // Kubernetes resets the replicas to 1 when their only owner leaves them out.
    let applied = inputs.workload.info.as_ref().and_then(|info| info.replicas_applier.as_ref()?.replicas);
    if let Some(current @ 2..) = replicas
        && applied == replicas
        && progress.shared_at != replicas
    {
        plan.writes.push(Write::ShareReplicas(current));
        plan.remember(move |progress, _| progress.shared_at = replicas);
    }
    let Some((current, (wanted, _))) = replicas.zip(wanted(inputs, latest, replicas)) else { return plan };
    // A pause puts overruled replicas in force once. After that the owner may scale by hand.
    let obeyed = scaled.pause.and(overruled::pending(inputs, latest)).or(progress.obeyed);
    let settle = move |progress: &mut Progress, _| {
        progress.settled_at = Some(wanted);
        progress.obeyed = obeyed;
    };
    if wanted == current {
        plan.remember(settle);
        return plan;
    }
    if current == 0 && (inputs.startup.is_held() || one_copy::old_pod(inputs).is_some()) {
        // Events end the wait. The poll finds a dependency whose start times out.
        return Plan { recheck_after: Some(SLOW_POLL), ..plan };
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
        plan.writes.extend(deletion_costs(inputs, latest, current));
    }
    if wanted == 0 && inputs.is_dependency {
        // A dependant that wakes at this moment must not start against these pods.
        let pods = inputs.pods.live().map(|pod| pod.uid.clone()).collect();
        plan.remember(|progress, now| progress.removed = Some((pods, now)));
    }
    plan.scale_to(wanted);
    plan.remember(settle);
    if outside::is_undone_by(latest, current, wanted) {
        let note =
            format!("The replicas were changed to {current} and are {wanted} again; set spec.paused to scale by hand");
        plan.writes.push(publish(EventType::Warning, EventReason::ScaleUndone, &note));
    }
    plan.remember(|progress, _| progress.outside_change.iter_mut().for_each(|change| change.is_undone = true));
    plan
}
