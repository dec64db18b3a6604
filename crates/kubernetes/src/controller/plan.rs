//! The writes that one ScaledService needs now. No I/O.
//!
//! A pass is either a `handover`, or [`route`], the `replicas`, the sidecar's `fallback` and the status. Each is planned
//! after the one before has been written or has failed, so that the replicas follow the latest order and the real path.

use super::checks::Selection;
use super::network::Access;
use super::nodes::Stranded;
use super::objects::{EndpointsInfo, ServiceInfo, SliceInfo};
use super::progress::Progress;
use super::workload::WorkloadInfo;
use super::{adopt, slices};
use crate::api::condition::Reason;
use crate::api::spec::{AppAddress, ScaledService};
use crate::api::status::{Binding, RequestPath, Route, Status};
use crate::api::{Invalid, Labels, Pause};
use crate::cluster::Name;
use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use crate::cluster::selector::selects;
use crate::signals::Health;
use crate::view::{self, Stall};
use k8s_openapi::api::core::v1::Endpoints;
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

/// The Services, the workload, its HPA and its replicas are those of the stored binding.
pub(super) struct Inputs<'a> {
    pub(super) object: &'a ScaledService,
    pub(super) scaled: &'a Scaled,
    /// What the spec resolves to, unless it is invalid or being deleted.
    pub(super) resolved: Option<Resolved>,
    pub(super) invalid: Option<Invalid>,
    pub(super) health: Option<(Health, bool)>,
    pub(super) pods: Vec<Arc<PodInfo>>,
    /// Those of them that are on lost nodes.
    pub(super) stranded: Vec<Stranded>,
    /// The activators that get the service's new connections, and all that may have old ones.
    pub(super) activators: Vec<Arc<PodInfo>>,
    pub(super) all_activators: Vec<Arc<PodInfo>>,
    /// What the namespace's NetworkPolicies allow.
    pub(super) access: Access,
    /// Whether they are copied onto the activators, or why that is denied.
    pub(super) copies_policies: Result<bool, String>,
    pub(super) sets_deletion_cost: bool,
    /// Those that exist, each once.
    pub(super) services: Vec<Routed>,
    /// Services that select the pods too.
    pub(super) other_services: Vec<Arc<ServiceInfo>>,
    /// The main Service also selects serving pods of another workload.
    pub(super) shares_service: bool,
    /// `None` for a kind that is not watched.
    pub(super) workload: Option<Arc<WorkloadInfo>>,
    /// Why the workload's missing pods cannot be created.
    pub(super) replica_failure: Option<String>,
    /// Ready pods that an activator cannot reach.
    pub(super) unreachable: Vec<Name>,
    /// A pod whose app accepts connections although its sidecar is not ready.
    pub(super) listening: Option<Name>,
    /// Changes with whatever may make injection succeed.
    pub(super) injection_hash: String,
    pub(super) has_hpa: bool,
    /// `None` if the workload does not exist.
    pub(super) replicas: Option<i64>,
    /// A probe has just reached every activator.
    pub(super) probe_passed: bool,
    pub(super) progress: Progress,
    pub(super) now: Instant,
    pub(super) time: Timestamp,
}

/// What a spec takes over.
#[derive(Clone, PartialEq)]
pub(super) struct Resolved {
    pub(super) binding: Binding,
    pub(super) additional_routes: Vec<Route>,
}

/// A Service of the binding, and the objects that route it.
pub(super) struct Routed {
    pub(super) info: Arc<ServiceInfo>,
    pub(super) slices: Vec<Arc<SliceInfo>>,
    pub(super) endpoints: Option<Arc<EndpointsInfo>>,
}

impl Inputs<'_> {
    pub(super) fn live_pods(&self) -> impl Iterator<Item = &Arc<PodInfo>> {
        self.pods.iter().filter(|pod| !pod.terminating)
    }

    pub(super) fn main_service(&self) -> Option<&ServiceInfo> {
        let name = &self.scaled.route()?.service;
        self.services.iter().map(|service| &*service.info).find(|service| *service.name.name == *name)
    }

    pub(super) fn selection(&self) -> Selection {
        let Some(service) = self.main_service() else { return Selection::All };
        // Argo Rollouts cannot keep the selector of an adopted Service current.
        let Some(selector) = service.meant_selector.as_ref().filter(|_| !service.is_of_argo_rollouts) else {
            return Selection::All;
        };
        let is_picked = |pod: &Arc<PodInfo>| service.selects(&pod.labels);
        let selection = match &self.workload {
            Some(workload) => Selection::of(selector, &workload.labels, &self.pods),
            // Without the template, the pods show which labels it has.
            None if self.live_pods().all(is_picked) => Selection::All,
            None => Selection::of(selector, &self.scaled.match_labels(), &self.pods),
        };
        // Earlier releases ignored the selector, so their services may work with one that has never picked a pod.
        let status = &self.scaled.status;
        let was_ignored = status.app_address == Some(AppAddress::Loopback) && status.service_selector.is_none();
        match selection {
            Selection::Labelled if was_ignored && !self.live_pods().any(is_picked) => Selection::None,
            selection => selection,
        }
    }

    /// The main Service's selector, if it leaves out some of the pods.
    pub(super) fn narrow_selector(&self) -> Option<&Labels> {
        let is_narrow = matches!(self.selection(), Selection::Ordinal(_) | Selection::Labelled);
        self.main_service()?.meant_selector.as_ref().filter(|_| is_narrow)
    }

    /// The pods that requests may go to.
    pub(super) fn routed_pods(&self) -> Vec<Arc<PodInfo>> {
        let narrow = self.narrow_selector();
        let is_picked = |pod: &&Arc<PodInfo>| narrow.is_none_or(|it| selects(it, &pod.labels));
        self.pods.iter().filter(is_picked).cloned().collect()
    }

    pub(super) fn stall(&self) -> Option<Stall> {
        view::stall(&self.pods, self.scaled.settings.revision.bounds.progress_deadline, self.time)
    }

    /// Whether the workload has fewer pods than replicas, for another cause than one that is still starting or stopping.
    pub(super) fn lacks_pods(&self) -> bool {
        let is_stateful =
            self.scaled.status.binding.as_ref().is_some_and(|binding| binding.target.kind == "StatefulSet");
        self.replicas.is_some_and(|replicas| replicas > self.live_pods().count() as i64)
            && !(is_stateful && self.pods.iter().any(|pod| !pod.is_serving()))
    }

    /// Zero for `None`, and for a time that another clock has set in our future.
    pub(super) fn age(&self, since: Option<Timestamp>) -> Duration {
        since.and_then(|since| self.time.duration_since(since).try_into().ok()).unwrap_or_default()
    }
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
    pub(super) refusal: Option<Reason>,
}

/// A `Value` is a merge patch.
pub(super) enum Write {
    Finalizers(Value),
    Status(Box<Status>),
    Event(Event),
    Service(Name, Value),
    Endpoints(Box<Endpoints>),
    DeleteEndpoints(Name),
    Slice(Box<EndpointSlice>),
    DeleteSlice(Name),
    DeletionCost(Name, Option<&'static str>),
    /// With its UID, since a StatefulSet reuses the name.
    DeletePod(Name, String),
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

/// Points the Services at the activators or the pods.
pub(super) fn route(inputs: &Inputs<'_>) -> Plan {
    let Inputs { scaled, progress, .. } = inputs;
    let mut plan = Plan::default();
    if scaled.route().is_none() {
        return plan;
    }
    // The grace period starts over unless all of this plan succeeds.
    plan.remember(|progress, _| progress.proxied_since = None);
    // A release that was called off must not shorten the waits of the next.
    plan.remember(|progress, _| (progress.releasing_since, progress.released_since) = (None, None));
    let since = progress.proxied_since;
    if !inputs.main_service().is_some_and(ServiceInfo::has_cluster_ip) {
        return plan;
    }
    // The activators learn from the status which pods they may use.
    if scaled.status.path.is_none() && inputs.narrow_selector() != scaled.status.service_selector.as_ref() {
        return plan;
    }
    // A new port is closed until the activators listen on it and its NetworkPolicy is in force.
    let ports: Vec<_> = scaled.routes().map(|route| route.activator_port).collect();
    let has_new_port = !progress.ports.is_empty() && ports.iter().any(|port| !progress.ports.contains(port));
    if ((scaled.status.path.is_none() && since.is_none()) || has_new_port) && !inputs.probe_passed {
        return Plan { needs_probe: true, ..plan };
    }
    plan.remember(|progress, _| progress.ports = ports);
    let unchanged = if scaled.status.path == Some(RequestPath::Direct) { Path::Direct } else { Path::Activator };
    let ordered = progress.order.as_ref().map_or(unchanged, |order| order.path);
    // Not left to the next order: KEDA, a pause or a user who scales by hand may already be removing the pods.
    let is_pinned = scaled.spec.is_scaled_by_keda() || matches!(scaled.pause, Some(Pause::Current | Pause::At(0)));
    let pods = inputs.routed_pods();
    let mut takeover = Vec::new();
    let path = slices::path(if is_pinned { Path::Activator } else { ordered }, inputs, &pods);
    for service @ Routed { info, slices, .. } in inputs.services.iter().filter(|service| service.info.has_cluster_ip())
    {
        plan.writes.extend(slices::writes(slices, slices::desired(inputs, service, path, &pods)));
        takeover.extend(adopt::take_over(info, slices));
    }
    if takeover.is_empty() && path == RequestPath::Activator {
        plan.remember(move |progress, now| progress.proxied_since = since.or(Some(now)));
    }
    // A client that has waited for `Ready` expects the Service to work at once.
    let is_in_force = path == RequestPath::Direct || since.is_some_and(|since| inputs.now - since >= PROXY_DELAY);
    plan.path = (scaled.status.path.is_some() || (takeover.is_empty() && is_in_force)).then_some(path);
    plan.writes.extend(takeover);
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
