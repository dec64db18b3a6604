//! The objects that only the controller watches, and lookups among them.

use crate::budgets::BudgetInfo;
use crate::network::PolicyInfo;
use crate::objects::{CopyInfo, EndpointsInfo, HpaInfo, IngressClassInfo, NodeInfo, ServiceInfo, SliceInfo};
use kube::api::ApiResource;
use kube_api::cache::{Cache, Key};
use kube_api::inject::resources::{LimitRangeInfo, QuotaInfo};
use kube_api::name::Name;
use kube_api::resource::Labels;
use kube_api::resource::spec::{ScaledService, TargetRef};
use kube_api::vendors;
use kube_api::vendors::router::Router;
use kube_api::workload::{self, WorkloadInfo};
use kube_ingress::objects::NamespaceInfo;
use kube_watch::cluster::scaled::Scaled;
use std::sync::Arc;

pub struct Caches {
    /// Whole, because a status write sends the object back.
    pub objects: Cache<ScaledService>,
    pub services: Cache<ServiceInfo>,
    pub slices: Cache<SliceInfo>,
    pub hpas: Cache<HpaInfo>,
    pub workloads: [(ApiResource, Cache<WorkloadInfo>); 2],
    pub endpoints: Cache<EndpointsInfo>,
    pub limit_ranges: Cache<LimitRangeInfo>,
    pub quotas: Cache<QuotaInfo>,
    pub budgets: Cache<BudgetInfo>,
    pub nodes: Cache<NodeInfo>,
    pub namespaces: Cache<NamespaceInfo>,
    pub policies: Cache<PolicyInfo>,
    pub copies: Cache<CopyInfo>,
    pub(crate) routers: Vec<(ApiResource, Cache<Router>)>,
    pub(crate) ingress_classes: Cache<IngressClassInfo>,
}

impl Default for Caches {
    fn default() -> Caches {
        Caches {
            workloads: workload::kinds().map(|resource| (resource, Cache::default())),
            objects: Cache::default(),
            services: Cache::default(),
            slices: Cache::default(),
            hpas: Cache::default(),
            endpoints: Cache::default(),
            limit_ranges: Cache::default(),
            quotas: Cache::default(),
            budgets: Cache::default(),
            nodes: Cache::default(),
            namespaces: Cache::default(),
            policies: Cache::default(),
            copies: Cache::default(),
            routers: vendors::resources().into_iter().map(|resource| (resource.api(), Cache::default())).collect(),
            ingress_classes: Cache::default(),
        }
    }
}

impl Caches {
    /// The Service of that name in the namespace of a ScaledService.
    pub fn service(&self, beside: &Name, name: &str) -> Option<Arc<ServiceInfo>> {
        self.services.get(&Name::new(beside.namespace.clone(), name))
    }

    /// The Services that select a pod with these labels, by name.
    pub fn services_selecting(&self, beside: &Name, labels: &Labels) -> Vec<Arc<ServiceInfo>> {
        let keys = labels.iter().map(|(key, value)| Key::label(&beside.namespace, Some((key, value))));
        let mut services: Vec<_> =
            keys.flat_map(|key| self.services.find(key)).filter(|service| service.selects(labels)).collect();
        services.sort_by(|one, other| one.name.cmp(&other.name));
        services
    }

    pub fn workload(&self, beside: &Name, target: &TargetRef) -> Option<Arc<WorkloadInfo>> {
        let is_kind =
            |resource: &ApiResource| (&resource.api_version, &resource.kind) == (&target.api_version, &target.kind);
        let (_, cache) = self.workloads.iter().find(|(resource, _)| is_kind(resource))?;
        cache.get(&Name::new(beside.namespace.clone(), target.name.as_str()))
    }

    /// Whether a HorizontalPodAutoscaler scales the bound workload.
    pub fn has_hpa(&self, scaled: &Scaled) -> bool {
        scaled
            .status
            .binding
            .as_ref()
            .is_some_and(|binding| !self.hpas.find(scaled.target_key(&binding.target)).is_empty())
    }
}
