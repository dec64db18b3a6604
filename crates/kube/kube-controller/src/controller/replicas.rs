//! Plans the step from the current replicas to the [`wanted`] ones. No I/O.

use super::events::{EventReason, publish};
use super::plan::{PROXY_DELAY, Plan, SLOW_POLL, Write};
use super::wanted::{self, Wanted};
use super::{adopted_pods, outside, overruled, record, undrained};
use kube::runtime::events::EventType;
use kube_checks::inputs::Inputs;
use kube_checks::one_copy;
use kube_checks::progress::Latest;
use kube_watch::cluster::pod::IDLE_COST;
use std::time::Duration;

/// What has become of the replicas.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Scaling {
    /// Nothing is left to write, but the wanted replicas may change after this time without any event.
    Done { recheck_after: Option<Duration> },
    /// The first pod waits for a dependency to be ready, or for an old pod to stop.
    AwaitsOtherPods,
    /// The last pod stays for this long, while traffic moves to the activators.
    AwaitsGrace(Duration),
    /// The last pod stays until the status and the record are ready for a zero.
    AwaitsStatus,
    /// The last pod stays until a probe has reached the activators.
    AwaitsProbe,
}

impl Scaling {
    pub(super) fn recheck_after(self) -> Option<Duration> {
        match self {
            Scaling::Done { recheck_after } => recheck_after,
            // The watches report the other pods, so the poll only has to find a dependency whose start times out.
            Scaling::AwaitsOtherPods => Some(SLOW_POLL),
            Scaling::AwaitsGrace(left) => Some(left),
            Scaling::AwaitsStatus | Scaling::AwaitsProbe => Some(SLOW_POLL),
        }
    }
}

/// Writes the wanted replicas. The autoscaler decides that a service is idle, but the step
/// to zero is taken here, where it is known whether requests really reach an activator.
///
/// `replicas` are the current ones, or `None` if the workload does not exist. `probe_passed` says that a probe has just
/// reached the activators.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest, replicas: Option<i64>, probe_passed: bool) -> Plan<Scaling> {
    let scaled = inputs.scaled;
    let mut plan = Plan::default();
    adopted_pods::remember_count(inputs, latest, &mut plan);
    let adopted_pods_poll = adopted_pods::recheck_after(inputs, latest);
    if scaled.spec.is_scaled_by_keda() {
        return plan.ends_in(Scaling::Done { recheck_after: adopted_pods_poll });
    }
    let recheck_after = [adopted_pods_poll, outside::time_left(inputs, latest)].into_iter().flatten().min();
    let done = Scaling::Done { recheck_after };
    let Some(current) = replicas else { return plan.ends_in(done) };
    share_ownership(inputs, latest, current, &mut plan);
    let Some(Wanted { replicas: wanted, .. }) = wanted::replicas(inputs, latest, replicas) else {
        return plan.ends_in(done);
    };
    if wanted == current {
        settle(inputs, latest, wanted, &mut plan);
        return plan.ends_in(done);
    }
    if current == 0 && (inputs.startup.is_held() || one_copy::old_pod(inputs).is_some()) {
        return plan.ends_in(Scaling::AwaitsOtherPods);
    }

    if wanted == 0 && (scaled.status.keeps_replicas || record::due(inputs, current).is_some()) {
        return plan.ends_in(Scaling::AwaitsStatus);
    }

    let is_routed = scaled.route().is_some();
    if is_routed && wanted == 0 {
        let grace_left = grace_left(inputs, latest).max(undrained::notice_left(inputs, latest));
        if !grace_left.is_zero() {
            return plan.ends_in(Scaling::AwaitsGrace(grace_left));
        }
        if !probe_passed {
            return plan.ends_in(Scaling::AwaitsProbe);
        }
    } else if is_routed && wanted < current && inputs.workload.sets_deletion_cost {
        plan.writes.extend(deletion_costs(inputs, latest, current));
    }
    if wanted == 0 && inputs.is_dependency {
        // A dependant that wakes at this moment must not start against these pods.
        let pods = inputs.pods.live().map(|pod| pod.uid.clone()).collect();
        plan.remember(|progress, now| progress.removed = Some((pods, now)));
    }

    plan.scale_to(wanted);
    settle(inputs, latest, wanted, &mut plan);
    if outside::is_undone_by(latest, current, wanted) {
        let note =
            format!("The replicas were changed to {current} and are {wanted} again; set spec.paused to scale by hand");
        plan.writes.push(publish(EventType::Warning, EventReason::ScaleUndone, &note));
    }
    // Any step of ours ends the outside change, even one in the same direction, which gets no warning.
    plan.remember(|progress, _| progress.end_outside_change());
    plan.ends_in(done)
}

/// Makes us a second owner of replicas that a manifest has set. Kubernetes resets them to 1 when their only owner
/// leaves them out.
fn share_ownership(inputs: &Inputs<'_>, latest: &Latest, current: i64, plan: &mut Plan) {
    let applied = inputs.workload.info.as_ref().and_then(|info| info.replicas_applier.as_ref()?.replicas);
    let is_shared = latest.progress.shared_at == Some(current);
    if current > 1 && applied == Some(current) && !is_shared {
        plan.writes.push(Write::ShareReplicas(current));
        plan.remember(move |progress, _| progress.shared_at = Some(current));
    }
}

/// Remembers that the replicas are as wanted, so that any other number is somebody else's change.
fn settle(inputs: &Inputs<'_>, latest: &Latest, wanted: i64, plan: &mut Plan) {
    let mut obeyed = latest.progress.obeyed;
    // A pause first applies the replicas that the owner has lately asked for in vain. Marking them as obeyed keeps
    // later passes from applying them again, so that the owner may scale by hand.
    if inputs.scaled.pause.is_some() {
        obeyed = overruled::pending(inputs, latest).or(obeyed);
    }
    plan.remember(move |progress, _| {
        progress.settled_at = Some(wanted);
        progress.obeyed = obeyed;
    });
}

/// Returns how long the last pod must still stay while traffic moves to the activators.
fn grace_left(inputs: &Inputs<'_>, latest: &Latest) -> Duration {
    // The grace period begins only once the Service leads to the activators alone.
    let Some(proxied_since) = latest.progress.proxied_since else { return SLOW_POLL };
    let grace = match inputs.scaled.pause {
        Some(_) => PROXY_DELAY,
        None => inputs.scaled.settings.revision.bounds.grace.max(PROXY_DELAY),
    };
    grace.saturating_sub(latest.now - proxied_since)
}

/// Marks the pods that should go first. A ReplicaSet removes those with the lowest cost.
///
/// An adopted pod whose replacement is ready goes first. Otherwise the other pods go before the adopted ones. Without
/// adopted pods, the autoscaler's order chooses.
fn deletion_costs(inputs: &Inputs<'_>, latest: &Latest, current: i64) -> Vec<Write> {
    let order = latest.progress.order.as_ref();
    let replaced_adopted_pod = order.and_then(|order| {
        // `wanted::replicas` makes the same call of `hold`, but keeps only the count and not the pod that goes.
        let for_own_load = wanted::with_doze(inputs, order, current).replicas - i64::from(order.for_needs);
        adopted_pods::hold(inputs, latest, for_own_load, current)?.removed
    });
    let adopted = inputs.adopted_pods(adopted_pods::next(inputs, latest).as_ref());
    let mut writes = Vec::new();
    for pod in inputs.pods.live() {
        let goes_first = if let Some(name) = &replaced_adopted_pod {
            pod.name == *name
        } else if adopted.is_empty() {
            order.is_some_and(|order| order.go_first.contains(&pod.name.name))
        } else {
            // An adopted pod has no sidecar, so the order would take it for idle whatever it does.
            let is_adopted = adopted.iter().any(|old| old.uid == pod.uid);
            !is_adopted
        };
        match pod.deletion_cost.as_deref() {
            None if goes_first => writes.push(Write::DeletionCost(pod.name.clone(), Some(IDLE_COST))),
            Some(IDLE_COST) if !goes_first => writes.push(Write::DeletionCost(pod.name.clone(), None)),
            _ => {}
        }
    }
    writes
}
