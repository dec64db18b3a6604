//! Plans the start and the end of a binding. No I/O.
//!
//! A handover takes several passes. Each plan makes the next step, and the next pass sees its result in the caches.

use super::conditions::Observed;
use super::events::{EventReason, publish};
use super::fallback::Symptoms;
use super::finalizer::{set_finalizer, set_finalizer_and_record};
use super::phase::Change;
use super::plan::{PROXY_DELAY, Pass, Plan, Write};
use super::{adopt, overruled, report, route, saved_selector, slices};
use kube::runtime::events::EventType;
use kube_api::resource::condition::Reason;
use kube_api::resource::record::Record;
use kube_api::resource::status::{Binding, Status};
use kube_checks::inputs::{BoundService, Inputs};
use kube_checks::objects::ServiceInfo;
use kube_checks::progress::{Latest, Progress};
use kube_checks::resolution::{Resolution, Resolved};
use kube_checks::{one_copy, record, sleep};
use kube_watch::view::Stall;
use std::time::Duration;

/// How long to wait for a ready pod, or for a write to be allowed. A broken workload must not block deletion.
const WAIT_MAX: Duration = Duration::from_secs(60);

pub(super) struct Handover<'a> {
    pub(super) inputs: &'a Inputs<'a>,
    pub(super) latest: &'a Latest,
    pub(super) resolution: &'a Resolution,
    /// The replicas of the stored binding's workload, or `None` if it does not exist.
    pub(super) replicas: Option<i64>,
}

/// How far a plan gets with handing Services back.
#[derive(PartialEq)]
enum Release {
    Waiting,
    Complete,
}

impl Handover<'_> {
    pub(super) fn plan(&self, change: &Change<'_>) -> Plan<Pass> {
        let mut plan = Plan::default();
        if self.waits_for_old_pod() {
            plan.writes.extend(route::upkeep(self.inputs, self.latest));
            return plan.ends_in(Pass::Continues);
        }
        match *change {
            Change::AddingFinalizer(new) => {
                let record = record::next(self.inputs, Some(&new.binding), new.replicas);
                plan.writes.push(set_finalizer_and_record(self.inputs.object, true, &record));
            }
            Change::Binding(new) => plan.writes.push(store_binding(self.inputs.stored_status(), new)),
            Change::Rebinding { old, new } => self.rebind(old, new, &mut plan),
            Change::FollowingSelector { old, selector } => {
                let binding = Some(Binding { selector: selector.to_owned(), ..old.clone() });
                plan.writes.push(Write::Status(Status { binding, ..self.inputs.stored_status() }.into()));
            }
            Change::HandingBack(binding) => return self.hand_back(binding, plan),
            Change::RemovingFinalizer => return self.remove_finalizer(plan),
            Change::Released => return plan.ends_in(Pass::Released),
        }
        plan.ends_in(Pass::Continues)
    }

    /// Whether restoring the replicas would start a pod beside the one that is stopping.
    fn waits_for_old_pod(&self) -> bool {
        let Handover { inputs, latest, replicas, .. } = *self;
        let stays_stopped = overruled::at_deletion(inputs, latest, 0) == Some(0);
        replicas == Some(0) && !stays_stopped && one_copy::old_pod(inputs).is_some()
    }

    /// Plans the next step towards storing the new binding. The Services that it drops are handed back first.
    fn rebind(&self, old: &Binding, new: &Resolved, plan: &mut Plan) {
        let Resolved { binding, additional_routes, .. } = new;
        let stays = |name: &str| binding.route.iter().chain(additional_routes).any(|route| route.service == name);
        let dropped: Vec<_> =
            self.inputs.services.bound.iter().filter(|service| !stays(&service.info.name.name)).collect();
        let is_new_service = old.route.is_some() && old.service() != binding.service();
        let is_new_target = old.target != binding.target;
        let loses_service = is_new_service || !dropped.is_empty();
        if loses_service && self.release(old, &dropped, plan) == Release::Waiting {
            return;
        }
        let mut status = self.inputs.stored_status();
        if is_new_service {
            status.path = None;
        } else if is_new_target {
            self.restore_replicas(old, plan);
        }
        if is_new_target {
            status = Status { shared_claim: None, members: None, keeps_replicas: false, stopped: false, ..status };
            plan.remember(|progress, _| (progress.settled_at, progress.outside_change) = (None, None));
        }
        plan.writes.push(store_binding(status, new));
    }

    /// Plans the next step towards handing all Services back. A deleted object then loses its finalizer, and any other
    /// its binding.
    fn hand_back(&self, binding: &Binding, mut plan: Plan) -> Plan<Pass> {
        let all: Vec<_> = self.inputs.services.bound.iter().collect();
        match self.release(binding, &all, &mut plan) {
            Release::Waiting => plan.ends_in(Pass::Continues),
            Release::Complete if self.inputs.scaled.deleting => self.remove_finalizer(plan),
            Release::Complete => {
                let status = without_binding(self.inputs.stored_status());
                plan.writes.push(Write::Status(status.into()));
                plan.ends_in(Pass::Continues)
            }
        }
    }

    fn remove_finalizer(&self, mut plan: Plan) -> Plan<Pass> {
        let Inputs { object, scaled, .. } = *self.inputs;
        // The module `unbound` must hand its Services back before the finalizer goes.
        if scaled.status.unbound.is_some() {
            start_release_timer(&mut plan);
            if self.has_time_left() {
                return plan.ends_in(Pass::Continues);
            }
        }
        // The replicas are the owner's again, so the next adoption must read them anew.
        let record = Record { unwritten: scaled.record.unwritten.clone(), ..Record::default() };
        plan.writes.push(match scaled.deleting {
            true => set_finalizer(object, false),
            false => set_finalizer_and_record(object, false, &record),
        });
        plan.ends_in(Pass::Released)
    }

    /// Hands `services` back without dropping a request. It restores the replicas, then the selectors, and deletes our
    /// EndpointSlices last.
    fn release(&self, binding: &Binding, services: &[&BoundService], plan: &mut Plan) -> Release {
        let Handover { inputs, latest, resolution, replicas } = *self;
        start_release_timer(plan);
        let keeps_main_service =
            matches!(resolution, Resolution::Valid(new) if new.binding.service() == binding.service());
        // A workload that stays scaled keeps its replicas, unless it has no pod for the Services that it hands back.
        if !keeps_main_service || replicas == Some(0) {
            self.restore_replicas(binding, plan);
        }

        // Nothing would give a dozing pod its resource requests back once Zeroscale is gone.
        let awaits_end_of_doze =
            !keeps_main_service && inputs.pods.live().any(|pod| pod.doze.is_some()) && self.has_time_left();
        // Waiting for a pod, for Kubernetes' slices or for kube-proxy saves requests only if a pod will serve them.
        let is_worth_waiting = !services.is_empty() && self.expects_pod() && self.has_time_left();
        let lacks_pod = !self.selects_other_pods() && !inputs.routed_pods().iter().any(|pod| pod.is_serving());
        if awaits_end_of_doze || (is_worth_waiting && lacks_pod) {
            plan.writes.extend(route::upkeep(inputs, latest));
            return Release::Waiting;
        }

        let selectors: Vec<_> = services.iter().filter_map(|service| self.restore_selector(&service.info)).collect();
        if !selectors.is_empty() {
            plan.writes.extend(selectors);
            return Release::Waiting;
        }
        if is_worth_waiting && services.iter().any(|service| self.awaits_kubernetes(service)) {
            return Release::Waiting;
        }

        for service in services {
            remove_endpoints(service, plan);
        }
        // The binding stays for `PROXY_DELAY`, because routes and proxy rules may still lead to its revision.
        plan.remember(|progress, now| progress.released_since = progress.released_since.or(Some(now)));
        if is_worth_waiting && latest.elapsed(latest.progress.released_since) < PROXY_DELAY {
            return Release::Waiting;
        }
        self.reset_progress(plan);
        Release::Complete
    }

    fn has_time_left(&self) -> bool {
        self.latest.elapsed(self.latest.progress.releasing_since) < WAIT_MAX
    }

    /// Whether the Service's selector now picks another workload's pods, so that it does not depend on ours.
    fn selects_other_pods(&self) -> bool {
        self.resolution.is_refused_for(&Reason::SelectorMismatch)
    }

    /// Whether Kubernetes has yet to list the Service's pods. For a selector that picks none, it never will.
    fn awaits_kubernetes(&self, service: &BoundService) -> bool {
        let picks_pods =
            self.selects_other_pods() || self.inputs.pods.all.iter().any(|pod| service.info.selects(&pod.labels));
        service.info.selector().is_some() && picks_pods && !service.is_listed_by_kubernetes()
    }

    fn reset_progress(&self, plan: &mut Plan) {
        let mut kept = Progress::default();
        // A pass can still follow the deletion, from a cache that is behind. It must know of the owner's replicas.
        if self.inputs.scaled.deleting {
            kept.settled_at = self.latest.progress.settled_at;
            kept.outside_change = self.latest.progress.outside_change;
        }
        plan.remember(move |progress, _| *progress = kept);
    }

    /// Whether the workload has a ready pod, or may get one by waiting.
    fn expects_pod(&self) -> bool {
        let Inputs { scaled, workload, pods, .. } = self.inputs;
        let is_broken = matches!(pods.stall, Some(Stall::Failed(..)));
        let is_denied = workload.namespace_is_terminating
            || workload.info.as_ref().is_some_and(|info| info.replica_failure.is_some());
        let stays_at_zero = (scaled.spec.is_scaled_by_keda() || is_denied) && pods.live().next().is_none();
        let is_wanted =
            self.replicas.is_some_and(|current| overruled::at_deletion(self.inputs, self.latest, current) != Some(0));
        is_wanted && !is_broken && !stays_at_zero
    }

    /// Returns the write that gives the Service its selector back, or `None` if there is none to restore. A Service
    /// that never had a selector gets the workload's, because nothing else would write its endpoints.
    fn restore_selector(&self, service: &ServiceInfo) -> Option<Write> {
        if service.saved_selector.is_none() && !service.lacks_selector() {
            return None;
        }
        let selector = match self.selects_other_pods() {
            true => service.meant_selector.clone(),
            false => saved_selector::current(self.inputs, service),
        };
        let selector = selector.unwrap_or_else(|| self.inputs.scaled.match_labels());
        (!selector.is_empty()).then(|| adopt::restore(service, &selector))
    }

    /// Raises the replicas to their original number, and to at least one, because nothing would wake the workload
    /// again. Higher replicas stay, because the load may have grown since the adoption. A number that the owner has set
    /// around the deletion overrides both rules. Replicas that KEDA or an active HPA writes are left alone.
    fn restore_replicas(&self, binding: &Binding, plan: &mut Plan) {
        let inputs = self.inputs;
        let Some(current) = self.replicas else { return };
        if inputs.scaled.spec.is_scaled_by_keda() || (inputs.workload.has_hpa() && current > 0) {
            return;
        }
        if let Some(asked_for) = overruled::at_deletion(inputs, self.latest, current) {
            // Lowering a StatefulSet's replicas can delete its volume claims.
            if asked_for > current || (asked_for < current && !sleep::risks_claims(inputs)) {
                plan.writes.push(Write::Replicas(asked_for));
            }
            return;
        }
        let original = inputs.scaled.status.members.unwrap_or(binding.original_replicas).max(1);
        if current < original {
            plan.writes.push(Write::Replicas(original));
            // During a deletion, a later pass must tell this write from a change by the owner.
            let settled_at = inputs.scaled.deleting.then_some(original);
            plan.remember(move |progress, _| progress.settled_at = settled_at);
        }
    }

    /// Returns the writes that follow a failed plan. They report `error` in the status, or, once a deletion has waited
    /// for [`WAIT_MAX`], restore what they can and remove the finalizer. None of them depends on the one before.
    pub(super) fn after_failure(&self, error: &str) -> Vec<Write> {
        let Handover { inputs, latest, replicas, .. } = *self;
        if !inputs.scaled.deleting || self.has_time_left() {
            let observed = Observed { inputs, latest, replicas, symptoms: &Symptoms::default() };
            let mut plan = Plan::of(report::handover_failed(observed, error));
            plan.writes.extend(route::upkeep(inputs, latest));
            if inputs.scaled.deleting {
                start_release_timer(&mut plan);
            }
            return plan.writes;
        }
        let note =
            format!("Not everything could be restored, so check the replicas and the Service's selector: {error}");
        let mut writes = vec![publish(EventType::Warning, EventReason::RestoreFailed, &note)];
        for BoundService { info, slices, .. } in &inputs.services.bound {
            writes.extend(self.restore_selector(info));
            writes.extend(slices::delete(slices));
        }
        writes.push(set_finalizer(inputs.object, false));
        writes
    }
}

/// Starts the time that [`WAIT_MAX`] bounds, unless it runs already.
fn start_release_timer(plan: &mut Plan) {
    plan.remember(|progress, now| progress.releasing_since = progress.releasing_since.or(Some(now)));
}

fn store_binding(mut status: Status, Resolved { binding, additional_routes, .. }: &Resolved) -> Write {
    status.binding = Some(binding.clone());
    status.additional_routes = additional_routes.clone();
    Write::Status(status.into())
}

fn without_binding(status: Status) -> Status {
    let Status { observed_generation, uid, conditions, ready_replicas, app_address, defaults, unbound, needs, .. } =
        status;
    Status {
        observed_generation,
        uid,
        needs,
        conditions,
        ready_replicas,
        app_address,
        defaults,
        unbound,
        ..Status::default()
    }
}

fn remove_endpoints(BoundService { info, slices, endpoints, .. }: &BoundService, plan: &mut Plan) {
    if info.selector().is_none() {
        let note = format!("Service {} has no selector, so it is left without endpoints", info.name.name);
        plan.writes.push(publish(EventType::Warning, EventReason::NoSelector, &note));
        if endpoints.is_some() {
            plan.writes.push(Write::DeleteEndpoints(info.name.clone()));
        }
    }
    plan.writes.extend(slices::delete(slices));
}
