//! The writes that one ScaledService needs now. No I/O.
//!
//! A pass is either a `handover`, or [`route`], [`scale`] and the status. Each is planned after the one
//! before has been written or has failed, so that [`scale`] sees the latest order and the real path.

use super::objects::{ServiceInfo, SliceInfo};
use super::{Progress, adopt, slices};
use crate::api::{Binding, Invalid, RequestPath, ScaledServiceStatus, Stored};
use crate::cluster::Name;
use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use crate::signals::Health;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::jiff::Timestamp;
use kube::runtime::events::Event;
use policy::world::Path;
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Rechecks pods that are not ready.
pub(super) const SLOW_POLL: Duration = Duration::from_secs(3);
/// Rechecks a handover that is under way.
pub(super) const FAST_POLL: Duration = Duration::from_secs(1);
/// Until a change of EndpointSlices is in force: kube-proxy applies them once a second.
pub(super) const PROXY_DELAY: Duration = Duration::from_secs(2);
/// Marks the pods to remove first. Any other value is the user's and stays.
const IDLE_COST: &str = "-1001";

/// The Service, its slices, the HPA and the replicas are those of the stored binding.
pub(super) struct Inputs<'a> {
    pub(super) object: &'a Stored,
    pub(super) scaled: &'a Scaled,
    /// What the spec resolves to, unless it is invalid or being deleted.
    pub(super) resolved: Option<Binding>,
    pub(super) invalid: Option<Invalid>,
    pub(super) health: Option<(Health, bool)>,
    pub(super) pods: Vec<Arc<PodInfo>>,
    pub(super) activators: Vec<Arc<PodInfo>>,
    pub(super) service: Option<Arc<ServiceInfo>>,
    pub(super) slices: Vec<Arc<SliceInfo>>,
    pub(super) has_hpa: bool,
    /// `None` if the workload does not exist.
    pub(super) replicas: Option<i64>,
    /// A probe has just reached every activator.
    pub(super) probe_passed: bool,
    pub(super) progress: Progress,
    pub(super) now: Instant,
    pub(super) time: Timestamp,
}

#[derive(Default)]
pub(super) struct Plan {
    /// In order. Each is safe only if those before it have succeeded.
    pub(super) writes: Vec<Write>,
    /// Where the Service leads after them. `None` until it has been taken over.
    pub(super) path: Option<RequestPath>,
    /// The plan would go further if a probe passed.
    pub(super) needs_probe: bool,
    /// The longest time until the next pass.
    pub(super) recheck_after: Option<Duration>,
    /// The reason of `Ready=False`. Not every cause is watched, so the object must be checked again.
    pub(super) refusal: Option<&'static str>,
}

/// A `Value` is a merge patch.
pub(super) enum Write {
    Finalizers(Value),
    Status(Box<ScaledServiceStatus>),
    Event(Event),
    Service(Name, Value),
    DeleteEndpoints(Name),
    Slice(Box<EndpointSlice>),
    DeleteSlice(Name),
    DeletionCost(Name, Option<&'static str>),
    Replicas(i64),
    /// A write of its own, so that a timer starts only when the writes before it have succeeded.
    Progress(Box<Update>),
}

type Update = dyn FnOnce(&mut Progress, Instant) + Send + Sync;

impl Plan {
    pub(super) fn remember(&mut self, update: impl FnOnce(&mut Progress, Instant) + Send + Sync + 'static) {
        self.writes.push(Write::Progress(Box::new(update)));
    }
}

/// Points the Service at the activators or the pods.
pub(super) fn route(inputs: &Inputs<'_>) -> Plan {
    let (Inputs { scaled, pods, activators, progress, .. }, mut plan) = (inputs, Plan::default());
    let Some(route) = scaled.route() else { return plan };
    // The grace period starts over unless all of this plan succeeds.
    plan.remember(|progress, _| progress.proxied_since = None);
    let since = progress.proxied_since;
    let Some(service) = inputs.service.as_ref().filter(|service| service.has_cluster_ip()) else { return plan };
    if scaled.path.is_none() && since.is_none() && !inputs.probe_passed {
        return Plan { needs_probe: true, ..plan };
    }
    let unchanged = if scaled.path == Some(RequestPath::Direct) { Path::Direct } else { Path::Activator };
    let ordered = progress.order.as_ref().map_or(unchanged, |order| order.path);
    // Not left to the next order: KEDA may already be removing the pods.
    let path = slices::path(if scaled.spec.is_scaled_by_keda() { Path::Activator } else { ordered }, pods, activators);
    plan.writes.extend(slices::writes(&inputs.slices, slices::desired(service, route, path, pods, activators)));
    let takeover = adopt::take_over(service, &inputs.slices);
    if takeover.is_empty() && path == RequestPath::Activator {
        plan.remember(move |progress, now| progress.proxied_since = since.or(Some(now)));
    }
    // A client that has waited for `Ready` expects the Service to work at once.
    let is_in_force = path == RequestPath::Direct || since.is_some_and(|since| inputs.now - since >= PROXY_DELAY);
    plan.path = (scaled.path.is_some() || (takeover.is_empty() && is_in_force)).then_some(path);
    plan.writes.extend(takeover);
    plan
}

/// Writes the ordered replicas. The autoscaler decides that a service is idle, but the step
/// to zero is taken here, where it is known whether requests really reach an activator.
pub(super) fn scale(inputs: &Inputs<'_>) -> Plan {
    let (Inputs { scaled, progress, .. }, mut plan) = (inputs, Plan::default());
    let Some((current, order)) = inputs.replicas.zip(progress.order.as_ref()) else { return plan };
    // An HPA that came later owns the replicas, but it never scales from zero.
    let wanted = if inputs.has_hpa { current.max(1) } else { order.wanted.into() };
    if wanted == current || scaled.spec.is_scaled_by_keda() {
        return plan;
    }
    if scaled.route().is_some() && wanted == 0 {
        let grace = scaled.settings.revision.bounds.grace.max(PROXY_DELAY);
        let left = progress.proxied_since.map_or(SLOW_POLL, |since| grace.saturating_sub(inputs.now - since));
        if !left.is_zero() {
            return Plan { recheck_after: Some(left), ..plan };
        } else if !inputs.probe_passed {
            return Plan { recheck_after: Some(SLOW_POLL), needs_probe: true, ..plan };
        }
    } else if scaled.route().is_some() && wanted < current {
        // A ReplicaSet removes the pods with the lowest cost first.
        for pod in inputs.pods.iter().filter(|pod| !pod.terminating) {
            match (pod.deletion_cost.as_deref(), order.go_first.contains(&pod.name.name)) {
                (None, true) => plan.writes.push(Write::DeletionCost(pod.name.clone(), Some(IDLE_COST))),
                (Some(IDLE_COST), false) => plan.writes.push(Write::DeletionCost(pod.name.clone(), None)),
                _ => {}
            }
        }
    }
    plan.writes.push(Write::Replicas(wanted));
    plan
}

/// The patch that stores what the autoscaler has learned. It waits while pods start, which need the API server more.
pub(super) fn profile(inputs: &Inputs<'_>) -> Option<serde_json::Value> {
    let learned = inputs.progress.order.as_ref()?.profile;
    let is_due =
        learned.supersedes(inputs.scaled.profile) && inputs.pods.iter().all(|pod| pod.ready || pod.terminating);
    let text = || learned.or(inputs.scaled.profile).to_string();
    is_due.then(|| serde_json::json!({"metadata": {"annotations": {crate::names::PROFILE_ANNOTATION: text()}}}))
}
