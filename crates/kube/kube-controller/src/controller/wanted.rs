//! Decides how many replicas a workload should have. No I/O.
//!
//! 1. A stop, a pause or an HPA sets the number. Without those, the autoscaler's order does, adjusted for dozing and raised to
//!    the minimum that the service needs.
//! 2. Safeguards for data and for other controllers then have the last word.

use super::{adopted_pods, outside, overruled, stop, template};
use kube_api::resource::Pause;
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;
use kube_checks::selection::Selection;
use kube_checks::{members, one_copy, ports, sleep};
use model::service::Order;

#[derive(Clone, Copy)]
pub(super) struct Wanted {
    pub(super) replicas: i64,
    /// The cause in a few words, for the status.
    pub(super) reason: &'static str,
}

impl Wanted {
    pub(super) fn new(replicas: i64, reason: &'static str) -> Wanted {
        Wanted { replicas, reason }
    }
}

/// Returns `None` before the autoscaler's first order, and if the workload does not exist and so has no `current`
/// replicas.
pub(super) fn replicas(inputs: &Inputs<'_>, latest: &Latest, current: Option<i64>) -> Option<Wanted> {
    let rules = Rules { inputs, latest, current: current? };
    if stop::of(inputs, latest, rules.current).is_some() {
        return Some(Wanted::new(0, "stopped"));
    }
    if let Some(fixed) = rules.set_by_pause_or_hpa() {
        return Some(rules.with_safeguards(fixed));
    }
    let order = latest.progress.order.as_ref()?;
    let mut ordered = with_doze(inputs, order, rules.current);
    // The migration decides by the replicas that it finds.
    if inputs.scaled.awaits_migration && rules.current > 0 {
        return Some(Wanted::new(rules.current, "upgrade"));
    }
    // The order can be older than the limit.
    if inputs.scaled.runs_once() || inputs.scaled.awaits_migration {
        ordered.replicas = ordered.replicas.min(1);
    }
    let raised = rules.with_least(ordered, order.for_needs.into());
    Some(rules.with_safeguards(raised))
}

/// Whether the workload would have a pod even without any load, so that its dependencies must run too.
pub(super) fn is_kept_awake(inputs: &Inputs<'_>, latest: &Latest, current: Option<i64>) -> bool {
    let Some(current) = current else { return false };
    if inputs.scaled.spec.needs.is_empty() || stop::of(inputs, latest, current).is_some() {
        return false;
    }
    if inputs.scaled.spec.is_scaled_by_keda() {
        return current > 0;
    }
    let rules = Rules { inputs, latest, current };
    let when_idle = rules.set_by_pause_or_hpa().unwrap_or_else(|| rules.with_least(Wanted::new(0, "idle"), 0));
    rules.with_safeguards(when_idle).replicas > 0
}

/// Returns the order, adjusted for what has happened to a dozing pod.
pub(super) fn with_doze(inputs: &Inputs<'_>, order: &Order, current: i64) -> Wanted {
    let ordered = i64::from(order.wanted);
    let mut records = inputs.pods.live().flat_map(|pod| &pod.doze).map(|dozing| &dozing.record);
    if order.doze {
        // The node has too many dozing pods, and this one must go.
        if records.any(|record| record.evicted) {
            return Wanted::new(0, "doze cap");
        }
        // No pod is started only to doze.
        if current == 0 {
            return Wanted::new(0, "idle");
        }
    } else {
        let awake = inputs.pods.live().filter(|pod| pod.is_serving() && pod.doze.is_none()).count() as i64;
        // A waking pod cannot get its CPU and memory back on its node, so one more pod starts to replace it.
        if awake < ordered && records.any(|record| record.replace) {
            return Wanted::new(ordered + 1, "no room");
        }
    }
    Wanted::new(ordered, order.reason)
}

struct Rules<'a> {
    inputs: &'a Inputs<'a>,
    latest: &'a Latest,
    /// The workload's replicas.
    current: i64,
}

impl Rules<'_> {
    /// Returns the replicas that a pause or an HPA sets, or `None` if they are ours to choose.
    fn set_by_pause_or_hpa(&self) -> Option<Wanted> {
        let Rules { inputs, latest, current } = *self;
        if inputs.workload.has_hpa() && current > 0 {
            return Some(Wanted::new(current, "hpa"));
        }
        match inputs.scaled.pause {
            Some(Pause::At(replicas)) => Some(Wanted::new(replicas.into(), "paused")),
            Some(Pause::Current) => {
                let asked_for = overruled::pending(inputs, latest).map(|overruled| overruled.replicas.into());
                Some(Wanted::new(asked_for.unwrap_or(current), "paused"))
            }
            // An HPA never scales from zero.
            None if inputs.workload.has_hpa() => Some(Wanted::new(1, "hpa")),
            None => None,
        }
    }

    /// Like [`Rules::with_minimums`], and then keeps the pods whose end would do harm.
    fn with_least(&self, order: Wanted, for_dependants: i64) -> Wanted {
        let wanted = self.with_minimums(order, for_dependants);
        let harmless = sleep::least_replicas(self.inputs, self.current);
        if wanted.replicas < harmless { Wanted::new(harmless, "stays awake") } else { wanted }
    }

    /// Raises an order to the pods that the service needs whatever its load. The first rule that applies wins.
    ///
    /// `for_dependants` is how many of the ordered pods run only because other services depend on this one.
    fn with_minimums(&self, order: Wanted, for_dependants: i64) -> Wanted {
        let Rules { inputs, latest, current } = *self;
        let ordered = order.replicas;
        // After a step to zero, the next request would start a second copy beside the one on the lost node.
        if ordered == 0 && current > 0 && one_copy::is_stranded(inputs) {
            return Wanted::new(1, "lost node");
        }
        // A route is lost when its Service no longer has the scaled port. Requests then bypass us, so the load is
        // unknown.
        let has_lost_route = inputs.scaled.routes().any(|route| ports::is_lost(inputs, route));
        if has_lost_route && ordered < current.max(1) {
            return Wanted::new(current.max(1), "port");
        }
        // No pod is removed, because a later replacement would lack the label that the Service selects.
        if inputs.services.selection == Selection::Labelled && ordered < current {
            return Wanted::new(current, "selector");
        }
        // Only the service's own load counts here. Otherwise the adopted pods of two services that need each other
        // would stay for good.
        if let Some(hold) = adopted_pods::hold(inputs, latest, ordered - for_dependants, current)
            && hold.replicas > 0
        {
            return Wanted::new(hold.replicas.max(ordered), "adoption");
        }
        // The Service selects one pod of a StatefulSet, which exists only with those before it. `needed` counts them
        // all.
        if let Selection::Ordinal(needed) = inputs.services.selection
            && (1..needed).contains(&ordered)
        {
            return Wanted::new(needed, "selector");
        }
        if ordered == 0 && template::needs_pod(inputs, latest, current) {
            return Wanted::new(1, "new template");
        }
        if ordered == 0 && inputs.network.access.needs_pod {
            return Wanted::new(1, "network policy");
        }
        order
    }

    /// Protects a StatefulSet's members and claims, an app that must have only one copy, and replicas that somebody
    /// else has set.
    fn with_safeguards(&self, mut wanted: Wanted) -> Wanted {
        let Rules { inputs, latest, current } = *self;
        wanted = self.with_members(wanted);
        wanted.replicas = one_copy::limit(inputs, wanted.replicas, current);
        if wanted.replicas < current && sleep::risks_claims(inputs) {
            return Wanted::new(current, "claims");
        }
        match outside::hold(inputs, latest, wanted.replicas) {
            Some(theirs) if members::are_fixed(inputs) => self.with_members(Wanted::new(theirs, "set by another")),
            Some(theirs) => Wanted::new(theirs, "set by another"),
            None => wanted,
        }
    }

    fn with_members(&self, wanted: Wanted) -> Wanted {
        let rounded = members::round(self.inputs, self.latest, wanted.replicas, self.current);
        let is_kept = rounded == wanted.replicas || self.set_by_pause_or_hpa().is_some();
        if is_kept { wanted } else { Wanted::new(rounded, "members") }
    }
}
