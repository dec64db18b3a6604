//! What all plans of a pass share. No I/O.
//!
//! It is read from the caches once and never changes. What a pass learns later is an argument of the plans that need it.

use crate::Warning;
use crate::network::Access;
use crate::objects::{EndpointsInfo, Manager, ServiceInfo, SliceInfo};
use crate::other_ports::OtherWays;
use crate::selection::Selection;
use crate::stranded::is_replaceable;
use crate::{members, one_copy, sleep};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube_api::name::Name;
use kube_api::resource::Labels;
use kube_api::resource::spec::ScaledService;
use kube_api::resource::status::{AdoptedPods, ResolvedNeed, Status};
use kube_api::vendors::Finding;
use kube_api::vendors::row::Setting;
use kube_api::workload::WorkloadInfo;
use kube_ingress::annotations::own;
use kube_watch::cluster::activators::Activators;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use kube_watch::signals::Health;
use kube_watch::startup::Startup;
use kube_watch::view::Stall;
use std::sync::Arc;

/// The workload and the Services are those of the stored binding.
pub struct Inputs<'a> {
    pub object: &'a ScaledService,
    pub scaled: &'a Scaled,
    pub workload: Workload,
    pub pods: Pods,
    pub services: Services,
    pub activators: ListedActivators,
    pub network: Network,
    pub startup: Startup,
    /// Another ScaledService needs it.
    pub is_dependency: bool,
    /// What it needs. `None` while an entry is invalid.
    pub needs: Option<Vec<ResolvedNeed>>,
    /// With whether it covers all signals.
    pub health: Option<(Health, bool)>,
}

pub struct Workload {
    /// `None` for a kind that is not watched.
    pub info: Option<Arc<WorkloadInfo>>,
    /// The `maxReplicas` of the HPA that scales it.
    pub hpa_maximum: Option<i32>,
    /// Another ScaledService waits to take it over.
    pub has_successor: bool,
    /// Such a namespace admits no new pods.
    pub namespace_is_terminating: bool,
    /// Changes with whatever may make injection succeed.
    pub injection_hash: String,
    pub sets_deletion_cost: bool,
    /// The PodDisruptionBudgets that allow no eviction at its lowest scale.
    pub pinning_budgets: Vec<Name>,
}

pub struct Pods {
    pub all: Vec<Arc<PodInfo>>,
    /// Those of the workload in `status.unbound`.
    pub unbound: Vec<Arc<PodInfo>>,
    /// Those that are on lost nodes.
    pub stranded: Vec<Stranded>,
    /// The ready ones that an activator cannot reach.
    pub unreachable: Vec<Name>,
    pub stall: Option<Stall>,
}

/// A pod that is not ready, on a node that cannot change that.
#[derive(Clone)]
pub struct Stranded {
    pub pod: Arc<PodInfo>,
    pub cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// Kubernetes reports the node as unreachable.
    Unreachable,
    /// The same, but the pod still reports, so the node has lost only the API server.
    CutOff,
    /// Most nodes are unreachable.
    Outage,
    /// One of our pods there is silent, and no kubelet has taken this pod on.
    Suspect,
}

pub struct Services {
    /// Those of the binding that exist, each once.
    pub bound: Vec<BoundService>,
    /// Those that the spec or `status.unbound` names, and that no ScaledService has taken over.
    pub unbound: Vec<BoundService>,
    /// Which of the pods the main one picks.
    pub selection: Selection,
    /// The main one also selects serving pods of another workload.
    pub is_shared: bool,
    /// About their risks, and about ports that were taken over but may not speak clear-text HTTP.
    pub warnings: Vec<Warning>,
    pub other_ways: Option<OtherWays>,
}

/// A Service, and the objects that route it.
pub struct BoundService {
    pub info: Arc<ServiceInfo>,
    pub slices: Vec<Arc<SliceInfo>>,
    pub endpoints: Option<Arc<EndpointsInfo>>,
    /// Who else routes to it, and needs something. Empty unless it is bound.
    pub findings: Vec<Finding>,
}

pub struct ListedActivators {
    /// They get the service's new connections.
    pub chosen: Vec<Arc<PodInfo>>,
    /// All that may have old ones.
    pub all: Vec<Arc<PodInfo>>,
}

pub struct Network {
    /// What the namespace's NetworkPolicies allow.
    pub access: Access,
    /// Whether they are copied onto the activators, or why that is denied.
    pub copies_policies: Result<bool, String>,
    /// An activator has lately received a TLS handshake on one of the service's ports.
    pub gets_handshakes: bool,
}

impl Inputs<'_> {
    pub fn main_service(&self) -> Option<&ServiceInfo> {
        main_service(self.scaled, &self.services.bound)
    }

    /// The main Service's selector, if it leaves out some of the pods.
    pub fn narrow_selector(&self) -> Option<&Labels> {
        match self.services.selection {
            Selection::Ordinal(_) | Selection::Labelled => self.main_service()?.meant_selector.as_ref(),
            Selection::All | Selection::None => None,
        }
    }

    /// The pods that requests may go to.
    pub fn routed_pods(&self) -> Vec<Arc<PodInfo>> {
        let selector = self.narrow_selector();
        self.pods.all.iter().filter(|pod| pod.is_routed_by(selector)).cloned().collect()
    }

    /// Whether requests must pass the activators while any serves.
    pub fn pins_path(&self) -> bool {
        self.network.access.pins_path
            || self.services.bound.iter().any(|service| service.cause_of(Setting::PinnedPath).is_some())
    }

    /// Says which annotation asks for guards where they are not read. No request is served then.
    pub fn misplaced_guards(&self) -> Option<String> {
        let of_service = |BoundService { info, .. }: &BoundService| {
            Some(own::misplaced_on(format_args!("Service {}", info.name.name), info.misplaced_guards.as_ref()?))
        };
        let of_object = own::of_zeroscale(self.object.annotations()).filter(|_| self.scaled.route().is_some());
        let of_object = of_object.map(|key| own::misplaced_on("the ScaledService", key));
        Some(of_object.or_else(|| self.services.bound.iter().find_map(of_service))?.message)
    }

    pub fn is_stateful(&self) -> bool {
        self.scaled.status.binding.as_ref().is_some_and(|binding| binding.target.is_stateful())
    }

    /// The fewest pods that it runs with while it is awake.
    pub(crate) fn fewest_pods(&self) -> i64 {
        let scaling = &self.scaled.spec.scaling;
        let members = members::known(self).map_or(0, |members| scaling.allows_of(members));
        members.max(scaling.min_scale.max(scaling.activation_scale).into())
    }

    /// The pods from before the adoption that are left, also the terminating ones.
    pub fn adopted_pods(&self, adopted: Option<&AdoptedPods>) -> Vec<&Arc<PodInfo>> {
        let until = adopted.and_then(|adopted| adopted.created_until.parse::<Timestamp>().ok());
        self.pods.all.iter().filter(|pod| pod.created.is_some() && pod.created <= until).collect()
    }

    /// Whether some of those are left that only their owner can replace.
    pub fn needs_restart(&self, adopted: Option<&AdoptedPods>) -> bool {
        let pods = self.adopted_pods(adopted);
        // A single copy is replaced by a sleep.
        adopted.is_some_and(|adopted| adopted.count > 1)
            && pods.iter().any(|pod| !pod.terminating)
            && !self.can_replace(&pods)
    }

    /// Whether the workload can run one more pod, and then remove the one that we choose.
    pub fn can_replace(&self, pods: &[&Arc<PodInfo>]) -> bool {
        let may_add = match &self.workload.info {
            Some(info) => !self.is_stateful() && info.may_surge && !sleep::pins_pods(self),
            None => pods.iter().all(|pod| is_replaceable(pod)),
        };
        may_add
            && !one_copy::forbids_spare(self)
            && self.workload.sets_deletion_cost
            && pods.iter().all(|pod| !pod.has_own_deletion_cost())
    }

    /// The status has what a migration has derived, which could not be derived once the binding has changed.
    pub fn stored_status(&self) -> Status {
        let stored = self.object.status.clone().unwrap_or_default().for_object(self.object.uid());
        let Status { app_address, defaults, members, .. } = self.scaled.status;
        Status { app_address, defaults, members, ..stored }
    }

    /// Whether there are fewer pods than `replicas`, for another cause than one that is still starting or stopping.
    pub fn lacks_pods(&self, replicas: Option<i64>) -> bool {
        replicas.is_some_and(|replicas| replicas > self.pods.live().count() as i64)
            && !(self.is_stateful() && self.pods.all.iter().any(|pod| !pod.is_serving()))
    }
}

impl Workload {
    pub fn has_hpa(&self) -> bool {
        self.hpa_maximum.is_some()
    }
}

impl BoundService {
    /// Why it needs the setting, if it does.
    pub fn cause_of(&self, setting: Setting) -> Option<&str> {
        let needing = |setting| self.findings.iter().find(|finding| finding.needs(setting));
        // Cloud load balancers skip an endpoint that names no pod.
        if setting == Setting::SlicesNameNoPods && needing(Setting::PinnedPath).is_some() {
            return None;
        }
        needing(setting).map(|finding| finding.subject.as_str())
    }

    pub fn is_listed_by_kubernetes(&self) -> bool {
        self.slices.iter().any(|slice| slice.manager == Manager::Selector && slice.has_ready)
    }
}

impl Pods {
    pub fn live(&self) -> impl Iterator<Item = &Arc<PodInfo>> {
        self.all.iter().filter(|pod| !pod.terminating)
    }
}

impl ListedActivators {
    pub fn new(activators: &Activators, scaled: &Scaled) -> ListedActivators {
        ListedActivators { chosen: activators.of_service(scaled), all: activators.all().cloned().collect() }
    }
}

/// For [`Services::selection`].
pub fn selection(scaled: &Scaled, bound: &[BoundService], workload: &Workload, pods: &Pods) -> Selection {
    match main_service(scaled, bound) {
        Some(service) => Selection::of_bound(scaled, service, workload.info.as_deref(), &pods.all),
        None => Selection::All,
    }
}

fn main_service<'a>(scaled: &Scaled, bound: &'a [BoundService]) -> Option<&'a ServiceInfo> {
    let name = &scaled.route()?.service;
    bound.iter().map(|service| &*service.info).find(|service| *service.name.name == *name)
}
