//! Carries out the autoscaler's orders, and keeps each ScaledService's
//! EndpointSlices and status current.
//!
//! Every autoscaler replica receives all stats and decides, so a standby has
//! full windows when it takes over. Only the holder of the Lease writes.

pub(crate) mod adopt;
pub(crate) mod bind;
mod checks;
mod conditions;
mod doze;
mod endpoints;
mod events;
mod fallback;
mod handover;
mod ingress;
pub(crate) mod leader;
mod liveness;
mod network;
mod nodes;
pub(crate) mod objects;
mod plan;
mod probes;
mod reconcile;
mod replicas;
mod scale;
mod slices;
pub(crate) mod start;
mod status;
mod sweep;
#[cfg(test)]
mod tests;
pub(crate) mod uninstall;
mod watches;
mod webhook;
mod workers;
pub(crate) mod workload;

pub use crate::released::start_controller as start;

use crate::api::Labels;
use crate::api::spec::{ScaledService, TargetRef};
use crate::cluster::activators::Activators;
use crate::cluster::cache::{Cache, Key};
use crate::cluster::calls::{found, patch_params};
use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use crate::cluster::{Changes, Cluster, Name};
use crate::hash::hash;
use crate::ingress::objects::NamespaceInfo;
use crate::inject::Injector;
use crate::inject::resources::{LimitRangeInfo, QuotaInfo};
use crate::signals::{self, Sink};
use endpoints::EndpointsInfo;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ApiResource, Patch};
use kube::core::NamespaceResourceScope;
use kube::runtime::events::Recorder;
use kube::{Api, Resource};
use network::PolicyInfo;
use network::copies::CopyInfo;
use nodes::NodeInfo;
use objects::{HpaInfo, ServiceInfo, SliceInfo};
use parking_lot::Mutex;
use policy::compat::Compat;
use policy::internal::Order;
use serde::de::DeserializeOwned;
use std::collections::{HashMap, HashSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use workers::Due;
use workload::WorkloadInfo;

/// Orders on their way from the autoscaler, which waits when they are not taken.
const ORDERS_MAX: usize = 1024;
/// Objects that are reconciled at a time.
const CONCURRENCY: usize = 8;
/// The least and the most time until an object that was refused is checked again.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// What the controller is started with.
pub struct Config {
    /// This pod's name, which is its identity in the Lease.
    pub pod: String,
    /// How sidecars are injected.
    pub injector: Injector,
    /// Whether to manage Ingresses and the Gateway API.
    pub ingress: bool,
    /// Strict mode has no signals, so services with any are refused.
    pub compat: Compat,
    /// Gets the signals and their readings.
    pub sink: Arc<dyn Sink>,
    /// The webhook's port.
    pub webhook: TcpListener,
    /// Cancelled by the controller once the webhook can be called.
    pub ready: CancellationToken,
}

pub(crate) struct Context {
    pub(crate) cluster: Arc<Cluster>,
    /// Whole, because a status write sends the object back.
    objects: Cache<ScaledService>,
    pub(crate) services: Cache<ServiceInfo>,
    slices: Cache<SliceInfo>,
    pub(crate) hpas: Cache<HpaInfo>,
    workloads: [(ApiResource, Cache<WorkloadInfo>); 2],
    endpoints: Cache<EndpointsInfo>,
    pub(crate) limit_ranges: Cache<LimitRangeInfo>,
    pub(crate) quotas: Cache<QuotaInfo>,
    nodes: Cache<NodeInfo>,
    namespaces: Cache<NamespaceInfo>,
    policies: Cache<PolicyInfo>,
    copies: Cache<CopyInfo>,
    /// Why a namespace's NetworkPolicies cannot be copied.
    denied_copies: Mutex<HashMap<Arc<str>, String>>,
    listed: Mutex<Option<sweep::Listed>>,
    /// Ready pods that an activator cannot reach.
    unreachable: Mutex<HashSet<Name>>,
    /// Identifies the installation's settings for sidecars.
    injector: String,
    pub(crate) options: start::Options,
    compat: Compat,
    signals: Arc<signals::Sources>,
    /// The services that need a pass.
    changes: Arc<Changes>,
    /// Those that need less, or need it later.
    scheduled: Changes<(Name, Due)>,
    leading: AtomicBool,
    /// Signals that another replica may be the better leader.
    cut_off: Notify,
    progress: Mutex<HashMap<Name, Progress>>,
    claims: bind::Claims,
    events: Recorder,
}

/// What is remembered of a service between reconciles.
#[derive(Clone, Default)]
struct Progress {
    /// The latest order; earlier ones no longer matter.
    order: Option<Order>,
    /// Since when the Service has led to the activators alone.
    proxied_since: Option<Instant>,
    /// The activator ports that it was last routed with.
    ports: Vec<u16>,
    /// Since when the workload is being restored.
    releasing_since: Option<Instant>,
    /// Since when the Service has led to the restored pods alone.
    released_since: Option<Instant>,
    /// The replicas that the workload last had as we wanted them.
    settled_at: Option<i64>,
    /// Since when it has had fewer pods than replicas.
    lacking_since: Option<Timestamp>,
    /// Since when an app has served beside a sidecar that is not ready.
    stuck_since: Option<Instant>,
}

/// The pause for an object that has been failing `since` then. It doubles with each retry, and
/// passes that other changes cause do not lengthen it.
fn backoff(since: tokio::time::Instant) -> Duration {
    since.elapsed().clamp(BACKOFF.0, BACKOFF.1)
}

impl Context {
    fn is_leading(&self) -> bool {
        self.leading.load(Ordering::Relaxed)
    }

    /// The activators that slices are written with.
    fn activators(&self) -> Activators {
        let listed = self.listed.lock().as_ref().map(|listed| listed.activators.clone());
        listed.unwrap_or_else(|| self.cluster.activators.borrow().clone())
    }

    fn schedule_all(&self, due: Due) {
        self.cluster.scaled.names().into_iter().for_each(|name| self.scheduled.add(&(name, due)));
    }

    fn progress<T>(&self, service: &Name, with: impl FnOnce(&mut Progress) -> T) -> T {
        with(self.progress.lock().entry(service.clone()).or_default())
    }

    /// The Service of that name in the namespace of a ScaledService.
    pub(crate) fn service(&self, beside: &Name, name: &str) -> Option<Arc<ServiceInfo>> {
        self.services.get(&Name::new(beside.namespace.clone(), name))
    }

    /// The Services that select a pod with these labels, by name.
    pub(crate) fn services_selecting(&self, beside: &Name, labels: &Labels) -> Vec<Arc<ServiceInfo>> {
        let keys = labels.iter().map(|(key, value)| Key::label(&beside.namespace, Some((key, value))));
        let mut services: Vec<_> =
            keys.flat_map(|key| self.services.find(key)).filter(|it| it.selects(labels)).collect();
        services.sort_by(|one, other| one.name.cmp(&other.name));
        services
    }

    /// The pods that Kubernetes would list for the Service.
    fn pods_behind(&self, service: &ServiceInfo) -> Vec<Arc<PodInfo>> {
        let pods = service.pod_key().into_iter().flat_map(|key| self.cluster.pods.find(key));
        pods.filter(|pod| service.selects(&pod.labels) && !(pod.finished || pod.runs_once || pod.terminating)).collect()
    }

    fn workload(&self, beside: &Name, target: &TargetRef) -> Option<Arc<WorkloadInfo>> {
        let is_kind = |it: &ApiResource| (&it.api_version, &it.kind) == (&target.api_version, &target.kind);
        let (_, cache) = self.workloads.iter().find(|(resource, _)| is_kind(resource))?;
        cache.get(&Name::new(beside.namespace.clone(), target.name.as_str()))
    }

    /// Changes with whatever may make injection succeed where it has failed.
    pub(crate) fn injection_hash(&self, scaled: &Scaled) -> String {
        let workload = self.workload(&scaled.name, &scaled.spec.scale_target_ref);
        hash(&(&self.injector, scaled.generation, workload.as_ref().map(|workload| &workload.template)))
    }

    fn api<K: Namespaced>(&self, beside: &Name) -> Api<K> {
        Api::namespaced(self.cluster.client.clone(), &beside.namespace)
    }

    /// Applies a JSON merge patch. An object that is gone needs none.
    async fn patch<K: Namespaced>(&self, name: &Name, patch: serde_json::Value) -> kube::Result<()> {
        found(self.api::<K>(name).patch(&name.name, &patch_params(), &Patch::Merge(patch)).await).map(drop)
    }

    async fn delete<K: Namespaced>(&self, name: &Name) -> kube::Result<()> {
        found(self.api::<K>(name).delete(&name.name, &Default::default()).await).map(drop)
    }
}

trait Namespaced: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug {}

impl<K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug> Namespaced
    for K
{
}
