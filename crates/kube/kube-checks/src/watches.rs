//! The controller's watches, and which services each change concerns.

use crate::caches::Caches;
use crate::context::Context;
use crate::network::PolicyInfo;
use crate::objects::{Manager, NodeInfo, ServiceInfo, SliceInfo};
use crate::queue::Due;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::networking::v1::IngressClass;
use kube_api::cache::{Entry, Key};
use kube_api::name::{Name, name_of};
use kube_api::names;
use kube_api::vendors::router::Router;
use kube_api::vendors::table::AMBIENT;
use kube_api::watch::Watch;
use kube_ingress::objects::NamespaceInfo;
use std::sync::Arc;
use std::time::Duration;

/// How long the start waits for the lists that only checks need. Without them, services still wake.
const OPTIONAL_SYNC: Duration = Duration::from_secs(20);

impl Context {
    pub async fn watch(self: Arc<Self>) {
        let this = &*self;
        let caches = &self.caches;
        let client = || self.cluster.watch_client.clone();
        let routers = caches.routers.iter().map(|(resource, cache)| {
            cache.follow(Watch::all(client(), resource.clone()), |_, router| this.router_changed(router))
        });
        let workloads = caches.workloads.iter().map(|(resource, cache)| {
            let changed = |name: &Name, _: &_| this.notify(Key::workload(&name.namespace, &resource.kind, &name.name));
            cache.follow(Watch::all(client(), resource.clone()), changed)
        });
        let classes = Watch::of::<IngressClass>(client());
        let namespaces = Watch::of::<Namespace>(client());
        tokio::select! {
            _ = join_all(workloads) => {}
            _ = join_all(routers) => {}
            () = caches.ingress_classes.follow(classes, |_, _| this.cluster.notify_all()) => {}
            () = caches.endpoints.watch(client(), |endpoints| this.pass(Key::service(&endpoints.name.namespace, &endpoints.name.name))) => {}
            () = caches.limit_ranges.watch(client(), |_| {}) => {}
            () = caches.quotas.watch(client(), |_| {}) => {}
            () = caches.budgets.watch(client(), |budget| this.pass(Key::namespace(&budget.name.namespace))) => {}
            () = caches.objects.watch(client(), |object| this.queue.passes.add(&name_of(object))) => {}
            () = caches.services.watch(client(), |service| this.service_changed(service)) => {}
            () = caches.slices.watch(client(), |slice| this.slice_changed(slice)) => {}
            () = caches.nodes.watch(client(), |node| this.node_changed(node)) => {}
            () = caches.namespaces.follow(namespaces, |name, namespace| this.namespace_changed(name, namespace)) => {}
            () = caches.policies.watch(client(), |policy| this.policy_changed(policy)) => {}
            () = caches.hpas.watch(client(), |hpa| this.pass(hpa.target)) => {}
        }
    }

    /// Queues a pass for each service with this key.
    fn pass(&self, key: Key) {
        for scaled in self.cluster.scaled.find(key) {
            self.queue.passes.add(&scaled.name);
        }
    }

    /// Like [`Context::pass`], but the copies of NetworkPolicies follow the change too.
    fn notify(&self, key: Key) {
        for scaled in self.cluster.scaled.find(key) {
            self.cluster.notify(&scaled.name);
        }
    }

    fn router_changed(&self, router: &Router) {
        for key in router.keys() {
            self.pass(key);
        }
    }

    fn namespace_changed(&self, name: &Name, namespace: &NamespaceInfo) {
        let is_ambient = namespace.labels.get(AMBIENT.0).is_some_and(|mode| mode == AMBIENT.1);
        match is_ambient || *name.name == self.cluster.namespace {
            true => self.cluster.notify_all(),
            false => self.notify(Key::namespace(&name.name)),
        }
    }

    fn policy_changed(&self, policy: &PolicyInfo) {
        // The chart's policy owns the copies.
        match policy.name == Name::new(self.cluster.namespace.as_str(), names::ACTIVATOR) {
            true => self.cluster.notify_all(),
            false => self.notify(Key::namespace(&policy.name.namespace)),
        }
    }

    fn node_changed(&self, node: &NodeInfo) {
        let pods = self.cluster.pods.find(Key::node(&node.name.name));
        for scaled in pods.iter().flat_map(|pod| self.cluster.services_of(pod)) {
            self.queue.passes.add(&scaled.name);
        }
    }

    /// Most changes of our own slices are the echo of a write, and not worth a read of the scale.
    fn slice_changed(&self, slice: &SliceInfo) {
        if !matches!(slice.manager, Manager::Zeroscale(_)) {
            return self.pass(slice.service);
        }
        for scaled in self.cluster.scaled.find(slice.service) {
            self.queue.scheduled.add(&(scaled.name.clone(), Due::Sweep));
        }
        if !self.is_held(slice.service) {
            self.queue.orphans.notify_one();
        }
    }

    fn service_changed(&self, service: &ServiceInfo) {
        self.pass(service.key());
        // The status of a workload names each Service that selects its pods.
        for (resource, cache) in &self.caches.workloads {
            let selected = service.pod_key().into_iter().flat_map(|key| cache.find(key));
            for workload in selected.filter(|workload| service.selects(&workload.labels)) {
                self.pass(Key::workload(&workload.name.namespace, &resource.kind, &workload.name.name));
            }
        }
    }

    pub async fn synced(&self) {
        let Caches { objects, services, slices, hpas, .. } = &self.caches;
        tokio::join!(self.cluster.synced(), objects.synced(), services.synced(), slices.synced(), hpas.synced());
        let workloads = join_all(self.caches.workloads.iter().map(|(_, cache)| cache.synced()));
        let optional = async {
            tokio::join!(
                workloads,
                self.caches.endpoints.synced(),
                self.caches.limit_ranges.synced(),
                self.caches.quotas.synced()
            );
            tokio::join!(self.caches.nodes.synced(), self.caches.namespaces.synced(), self.caches.policies.synced());
            let routers = join_all(self.caches.routers.iter().map(|(_, cache)| cache.synced()));
            tokio::join!(routers, self.caches.ingress_classes.synced());
        };
        let _ = tokio::time::timeout(OPTIONAL_SYNC, optional).await;
    }
}
