//! Carries out the autoscaler's orders, and keeps each ScaledService's
//! EndpointSlices and status current.
//!
//! Every autoscaler replica receives all stats and decides, so a standby has
//! full windows when it takes over. Only the holder of the Lease writes.

pub(crate) mod adopt;
mod bind;
mod handover;
mod ingress;
pub(crate) mod leader;
pub(crate) mod objects;
mod plan;
mod reconcile;
mod scale;
mod slices;
pub(crate) mod start;
mod status;
#[cfg(test)]
mod tests;
mod workers;

pub use crate::released::start_controller as start;

use crate::api::Stored;
use crate::cluster::cache::{Cache, Key};
use crate::cluster::{Changes, Cluster, Name, name_of};
use crate::inject::Injector;
use crate::names;
use crate::signals::{self, Sink};
use kube::api::{Patch, PatchParams, PostParams};
use kube::core::NamespaceResourceScope;
use kube::runtime::events::Recorder;
use kube::{Api, Resource};
use objects::{HpaInfo, ServiceInfo, SliceInfo};
use parking_lot::Mutex;
use policy::compat::Compat;
use policy::internal::Order;
use serde::de::DeserializeOwned;
use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

pub(crate) const ERRORS: &str = "zeroscale_kubernetes_reconcile_errors_total";
/// Orders on their way from the autoscaler, which waits when they are not taken.
const ORDERS_MAX: usize = 1024;
/// Objects that are reconciled at a time.
const CONCURRENCY: usize = 8;
/// For all calls of one pass over one object. The next pass continues where it stopped.
pub(crate) const PASS_DEADLINE: Duration = Duration::from_secs(30);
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
    objects: Cache<Stored>,
    pub(crate) services: Cache<ServiceInfo>,
    slices: Cache<SliceInfo>,
    pub(crate) hpas: Cache<HpaInfo>,
    compat: Compat,
    signals: Arc<signals::Sources>,
    changes: Arc<Changes>,
    leading: AtomicBool,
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
    /// Since when the workload is being restored.
    releasing_since: Option<Instant>,
    /// Since when the Service has led to the restored pods alone.
    released_since: Option<Instant>,
}

/// The pause for an object that has been failing `since` then. It doubles with each retry, and
/// passes that other changes cause do not lengthen it.
fn backoff(since: tokio::time::Instant) -> Duration {
    since.elapsed().clamp(BACKOFF.0, BACKOFF.1)
}

impl Context {
    async fn watch(self: Arc<Self>) {
        let client = || self.cluster.watch_client.clone();
        let changed = |key: Key| self.cluster.scaled.find(key).iter().for_each(|scaled| self.changes.add(&scaled.name));
        tokio::select! {
            () = self.objects.watch(client(), |object| self.changes.add(&name_of(object))) => {}
            () = self.services.watch(client(), |service| changed(service.key())) => {}
            () = self.slices.watch(client(), |slice| changed(slice.service)) => {}
            () = self.hpas.watch(client(), |hpa| changed(hpa.target)) => {}
        }
    }

    pub(crate) async fn synced(&self) {
        let Context { cluster, objects, services, slices, hpas, .. } = self;
        tokio::join!(cluster.synced(), objects.synced(), services.synced(), slices.synced(), hpas.synced());
    }

    fn is_leading(&self) -> bool {
        self.leading.load(Ordering::Relaxed)
    }

    fn progress<T>(&self, service: &Name, with: impl FnOnce(&mut Progress) -> T) -> T {
        with(self.progress.lock().entry(service.clone()).or_default())
    }

    /// The Service of that name in the namespace of a ScaledService.
    pub(crate) fn service(&self, beside: &Name, name: &str) -> Option<Arc<ServiceInfo>> {
        self.services.get(&Name::new(beside.namespace.clone(), name))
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

pub(crate) fn patch_params() -> PatchParams {
    PatchParams::apply(names::MANAGER)
}

pub(crate) fn post_params() -> PostParams {
    PostParams { field_manager: Some(names::MANAGER.to_owned()), ..PostParams::default() }
}

pub(crate) fn code(error: &kube::Error) -> Option<u16> {
    if let kube::Error::Api(status) = error { Some(status.code) } else { None }
}

/// Turns 404 into `None`.
fn found<T>(result: kube::Result<T>) -> kube::Result<Option<T>> {
    match result {
        Err(error) if code(&error) == Some(404) => Ok(None),
        other => other.map(Some),
    }
}
