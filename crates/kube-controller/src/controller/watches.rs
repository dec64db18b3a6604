//! The controller's watches, and which services each change concerns.

use super::caches::Caches;
use super::context::Context;
use super::network::PolicyInfo;
use super::objects::{EndpointsInfo, Manager, NodeInfo, ServiceInfo, SliceInfo};
use super::orphans;
use super::queue::Due;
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
    pub(super) async fn watch(self: Arc<Self>) {
        let client = || self.cluster.watch_client.clone();
        let changed =
            |key: Key| self.cluster.scaled.find(key).iter().for_each(|scaled| self.queue.passes.add(&scaled.name));
        // The copies of NetworkPolicies follow these changes too.
        let notify = |key: Key| self.cluster.scaled.find(key).iter().for_each(|it| self.cluster.notify(&it.name));
        let namespace_changed = |name: &Name, namespace: &NamespaceInfo| {
            let is_ambient = namespace.labels.get(AMBIENT.0).is_some_and(|mode| mode == AMBIENT.1);
            match is_ambient || *name.name == self.cluster.namespace {
                true => self.cluster.notify_all(),
                false => notify(Key::namespace(&name.name)),
            }
        };
        let routers = self.caches.routers.iter().map(|(resource, cache)| {
            let router_changed = |_: &Name, router: &Router| router.keys().into_iter().for_each(changed);
            cache.follow(Watch::all(client(), resource.clone()), router_changed)
        });
        let class_changed = |_: &Name, _: &_| self.cluster.notify_all();
        // The chart's policy owns the copies.
        let owner = Name::new(self.cluster.namespace.as_str(), names::ACTIVATOR);
        let policy_changed = |policy: &PolicyInfo| match policy.name == owner {
            true => self.cluster.notify_all(),
            false => notify(Key::namespace(&policy.name.namespace)),
        };
        let node_changed = |node: &NodeInfo| {
            let pods = self.cluster.pods.find(Key::node(&node.name.name));
            pods.iter().flat_map(|pod| self.cluster.services_of(pod)).for_each(|it| self.queue.passes.add(&it.name));
        };
        // Most changes of our own slices are the echo of a write, and not worth a read of the scale.
        let slice_changed = |slice: &SliceInfo| match slice.manager {
            Manager::Zeroscale(_) => {
                let users = self.cluster.scaled.find(slice.service);
                users.iter().for_each(|scaled| self.queue.scheduled.add(&(scaled.name.clone(), Due::Sweep)));
                if !orphans::is_held(&self, slice.service) {
                    self.queue.orphans.notify_one();
                }
            }
            _ => changed(slice.service),
        };
        let workloads = self.caches.workloads.iter().map(|(resource, cache)| {
            let changed = |name: &Name, _: &_| notify(Key::workload(&name.namespace, &resource.kind, &name.name));
            cache.follow(Watch::all(client(), resource.clone()), changed)
        });
        let service_changed = |service: &ServiceInfo| {
            changed(service.key());
            // The status of a workload names each Service that selects its pods.
            for (resource, cache) in &self.caches.workloads {
                let selected = service.pod_key().into_iter().flat_map(|key| cache.find(key));
                for workload in selected.filter(|workload| service.selects(&workload.labels)) {
                    changed(Key::workload(&workload.name.namespace, &resource.kind, &workload.name.name));
                }
            }
        };
        let endpoints_changed = |it: &EndpointsInfo| changed(Key::service(&it.name.namespace, &it.name.name));
        tokio::select! {
            _ = join_all(workloads) => {}
            _ = join_all(routers) => {}
            () = self.caches.ingress_classes.follow(Watch::of::<IngressClass>(client()), class_changed) => {}
            () = self.caches.endpoints.watch(client(), endpoints_changed) => {}
            () = self.caches.limit_ranges.watch(client(), |_| {}) => {}
            () = self.caches.quotas.watch(client(), |_| {}) => {}
            () = self.caches.budgets.watch(client(), |budget| changed(Key::namespace(&budget.name.namespace))) => {}
            () = self.caches.objects.watch(client(), |object| self.queue.passes.add(&name_of(object))) => {}
            () = self.caches.services.watch(client(), service_changed) => {}
            () = self.caches.slices.watch(client(), slice_changed) => {}
            () = self.caches.nodes.watch(client(), node_changed) => {}
            () = self.caches.namespaces.follow(Watch::of::<Namespace>(client()), namespace_changed) => {}
            () = self.caches.policies.watch(client(), policy_changed) => {}
            () = self.caches.hpas.watch(client(), |hpa| changed(hpa.target)) => {}
        }
    }

    pub(super) async fn synced(&self) {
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
