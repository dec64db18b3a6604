//! What all plans of a pass share. No I/O.
//!
//! It is read from the caches once and never changes. What a pass learns later is an argument of the plans that need it.

use super::network::Access;
use super::objects::{EndpointsInfo, Manager, ServiceInfo, SliceInfo};
use super::selection::Selection;
use kube_api::name::Name;
use kube_api::resource::Labels;
use kube_api::resource::spec::ScaledService;
use kube_api::resource::status::ResolvedNeed;
use kube_api::vendors::Finding;
use kube_api::vendors::row::Setting;
use kube_api::workload::WorkloadInfo;
use kube_watch::cluster::activators::Activators;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use kube_watch::signals::Health;
use kube_watch::startup::Startup;
use kube_watch::view::Stall;
use std::sync::Arc;

/// The workload and the Services are those of the stored binding.
pub(super) struct Inputs<'a> {
    pub(super) object: &'a ScaledService,
    pub(super) scaled: &'a Scaled,
    pub(super) workload: Workload,
    pub(super) pods: Pods,
    pub(super) services: Services,
    pub(super) activators: ListedActivators,
    pub(super) network: Network,
    pub(super) startup: Startup,
    /// Another ScaledService needs it.
    pub(super) is_dependency: bool,
    /// What it needs. `None` while an entry is invalid.
    pub(super) needs: Option<Vec<ResolvedNeed>>,
    /// With whether it covers all signals.
    pub(super) health: Option<(Health, bool)>,
}

pub(super) struct Workload {
    /// `None` for a kind that is not watched.
    pub(super) info: Option<Arc<WorkloadInfo>>,
    pub(super) has_hpa: bool,
    /// Such a namespace admits no new pods.
    pub(super) namespace_is_terminating: bool,
    /// Changes with whatever may make injection succeed.
    pub(super) injection_hash: String,
    pub(super) sets_deletion_cost: bool,
    /// The PodDisruptionBudgets that allow no eviction at its lowest scale.
    pub(super) pinning_budgets: Vec<Name>,
}

pub(super) struct Pods {
    pub(super) all: Vec<Arc<PodInfo>>,
    /// Those of the workload in `status.unbound`.
    pub(super) unbound: Vec<Arc<PodInfo>>,
    /// Those that are on lost nodes.
    pub(super) stranded: Vec<Stranded>,
    /// The ready ones that an activator cannot reach.
    pub(super) unreachable: Vec<Name>,
    pub(super) stall: Option<Stall>,
}

/// A pod that is not ready, on a node that cannot change that.
#[derive(Clone)]
pub(super) struct Stranded {
    pub(super) pod: Arc<PodInfo>,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// Kubernetes reports the node as unreachable.
    Unreachable,
    /// The same, but the pod still reports, so the node has lost only the API server.
    CutOff,
    /// Most nodes are unreachable.
    Outage,
    /// One of our pods there is silent, and no kubelet has taken this pod on.
    Suspect,
}

pub(super) struct Services {
    /// Those of the binding that exist, each once.
    pub(super) bound: Vec<BoundService>,
    /// Those that the spec or `status.unbound` names, and that no ScaledService has taken over.
    pub(super) unbound: Vec<BoundService>,
    /// Which of the pods the main one picks.
    pub(super) selection: Selection,
    /// The main one also selects serving pods of another workload.
    pub(super) is_shared: bool,
    /// Services outside the binding that select the pods too.
    pub(super) others: Vec<Arc<ServiceInfo>>,
}

/// A Service, and the objects that route it.
pub(super) struct BoundService {
    pub(super) info: Arc<ServiceInfo>,
    pub(super) slices: Vec<Arc<SliceInfo>>,
    pub(super) endpoints: Option<Arc<EndpointsInfo>>,
    /// Who else routes to it, and needs something. Empty unless it is bound.
    pub(super) findings: Vec<Finding>,
}

pub(super) struct ListedActivators {
    /// They get the service's new connections.
    pub(super) chosen: Vec<Arc<PodInfo>>,
    /// All that may have old ones.
    pub(super) all: Vec<Arc<PodInfo>>,
}

pub(super) struct Network {
    /// What the namespace's NetworkPolicies allow.
    pub(super) access: Access,
    /// Whether they are copied onto the activators, or why that is denied.
    pub(super) copies_policies: Result<bool, String>,
}

impl Inputs<'_> {
    pub(super) fn main_service(&self) -> Option<&ServiceInfo> {
        main_service(self.scaled, &self.services.bound)
    }

    /// The main Service's selector, if it leaves out some of the pods.
    pub(super) fn narrow_selector(&self) -> Option<&Labels> {
        match self.services.selection {
            Selection::Ordinal(_) | Selection::Labelled => self.main_service()?.meant_selector.as_ref(),
            Selection::All | Selection::None => None,
        }
    }

    /// The pods that requests may go to.
    pub(super) fn routed_pods(&self) -> Vec<Arc<PodInfo>> {
        let selector = self.narrow_selector();
        self.pods.all.iter().filter(|pod| pod.is_routed_by(selector)).cloned().collect()
    }

    /// Whether requests must pass the activators while any serves.
    pub(super) fn pins_path(&self) -> bool {
        self.network.access.pins_path || self.services.bound.iter().any(|it| it.cause_of(Setting::PinnedPath).is_some())
    }

    pub(super) fn is_stateful(&self) -> bool {
        self.scaled.status.binding.as_ref().is_some_and(|binding| binding.target.kind == "StatefulSet")
    }

    /// Whether there are fewer pods than `replicas`, for another cause than one that is still starting or stopping.
    pub(super) fn lacks_pods(&self, replicas: Option<i64>) -> bool {
        replicas.is_some_and(|replicas| replicas > self.pods.live().count() as i64)
            && !(self.is_stateful() && self.pods.all.iter().any(|pod| !pod.is_serving()))
    }
}

impl BoundService {
    /// Why it needs the setting, if it does.
    pub(super) fn cause_of(&self, setting: Setting) -> Option<&str> {
        let needing = |setting| self.findings.iter().find(|finding| finding.needs(setting));
        // Cloud load balancers skip an endpoint that names no pod.
        if setting == Setting::SlicesNameNoPods && needing(Setting::PinnedPath).is_some() {
            return None;
        }
        needing(setting).map(|finding| finding.subject.as_str())
    }

    pub(super) fn is_listed_by_kubernetes(&self) -> bool {
        self.slices.iter().any(|slice| slice.manager == Manager::Selector && slice.has_ready)
    }
}

impl Pods {
    pub(super) fn live(&self) -> impl Iterator<Item = &Arc<PodInfo>> {
        self.all.iter().filter(|pod| !pod.terminating)
    }
}

impl ListedActivators {
    pub(super) fn new(activators: &Activators, scaled: &Scaled) -> ListedActivators {
        ListedActivators { chosen: activators.of_service(scaled), all: activators.all().cloned().collect() }
    }
}

/// For [`Services::selection`].
pub(super) fn selection(scaled: &Scaled, bound: &[BoundService], workload: &Workload, pods: &Pods) -> Selection {
    match main_service(scaled, bound) {
        Some(service) => Selection::of_bound(scaled, service, workload.info.as_deref(), &pods.all),
        None => Selection::All,
    }
}

fn main_service<'a>(scaled: &Scaled, bound: &'a [BoundService]) -> Option<&'a ServiceInfo> {
    let name = &scaled.route()?.service;
    bound.iter().map(|service| &*service.info).find(|service| *service.name.name == *name)
}
