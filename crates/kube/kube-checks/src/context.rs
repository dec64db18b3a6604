//! What the controller's tasks share.

use crate::caches::Caches;
use crate::config::Config;
use crate::network::Ledger;
use crate::objects::ServiceInfo;
use crate::progress::{Latest, Progress};
use crate::queue::{Due, Queue};
use k8s_openapi::jiff::Timestamp;
use kube::api::Patch;
use kube::core::NamespaceResourceScope;
use kube::runtime::events::{Recorder, Reporter};
use kube::{Api, Resource};
use kube_api::cache::Key;
use kube_api::client::calls::{found, patch_params};
use kube_api::hash::hash;
use kube_api::name::Name;
use kube_watch::cluster::Cluster;
use kube_watch::cluster::activators::Activators;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use kube_watch::signals;
use kube_watch::startup::Startup;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::collections::{HashMap, HashSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use tokio::sync::Notify;

pub struct Context {
    pub cluster: Arc<Cluster>,
    pub caches: Caches,
    pub config: Config,
    /// Identifies the installation's settings for sidecars.
    injector_hash: String,
    pub queue: Queue,
    pub leadership: Leadership,
    pub findings: Findings,
    pub progress: Mutex<HashMap<Name, Progress>>,
    /// Bindings that were made but may not be in the cache yet.
    pub claims: Mutex<HashMap<Key, (Name, Instant)>>,
    pub events: Recorder,
}

#[derive(Default)]
pub struct Leadership {
    pub leading: AtomicBool,
    /// Signals that another replica may be the better leader.
    pub cut_off: Notify,
}

/// What the background tasks have found out for the passes. Each field has one task that writes it.
pub struct Findings {
    /// Why a namespace's NetworkPolicies cannot be copied.
    pub denied_copies: Mutex<HashMap<Arc<str>, String>>,
    /// The callers of each activator port.
    pub ports: Mutex<Ledger>,
    pub listed: Mutex<Option<Listed>>,
    /// Ready pods that an activator cannot reach.
    pub unreachable: Mutex<HashSet<Name>>,
    /// The services for which an activator has lately received a TLS handshake.
    pub handshakes: Mutex<HashSet<Name>>,
    pub(crate) signals: Arc<signals::Sources>,
}

/// The activators that slices are written with.
#[derive(Clone)]
pub struct Listed {
    pub activators: Activators,
    /// The kind of sweep that their last change needs.
    pub due: Due,
}

impl Context {
    pub fn new(cluster: Arc<Cluster>, config: Config, signals: Arc<signals::Sources>, reporter: Reporter) -> Context {
        Context {
            caches: Caches::default(),
            injector_hash: hash(&(format!("{:?}", config.injector), &config.pull_secrets, &config.security_context)),
            config,
            queue: Queue { passes: cluster.subscribe(), scheduled: Default::default(), orphans: Notify::new() },
            leadership: Leadership::default(),
            findings: Findings {
                denied_copies: Mutex::default(),
                ports: Mutex::default(),
                listed: Mutex::default(),
                unreachable: Mutex::default(),
                handshakes: Mutex::default(),
                signals,
            },
            progress: Mutex::default(),
            claims: Mutex::default(),
            events: Recorder::new(cluster.client.clone(), reporter),
            cluster,
        }
    }

    pub fn is_leading(&self) -> bool {
        self.leadership.leading.load(Ordering::Relaxed)
    }

    /// The activators that slices are written with.
    pub fn activators(&self) -> Activators {
        let listed = self.findings.listed.lock().as_ref().map(|listed| listed.activators.clone());
        listed.unwrap_or_else(|| self.cluster.activators.borrow().clone())
    }

    pub fn schedule_all(&self, due: Due) {
        self.cluster.scaled.names().into_iter().for_each(|name| self.queue.scheduled.add(&(name, due)));
    }

    pub fn progress<T>(&self, service: &Name, with: impl FnOnce(&mut Progress) -> T) -> T {
        with(self.progress.lock().entry(service.clone()).or_default())
    }

    /// Whether the service has been used lately. Without an order that is not known, so it may have been.
    pub fn is_used(&self, service: &Name) -> bool {
        let all = self.progress.lock();
        all.get(service).and_then(|progress| progress.order.as_ref()).is_none_or(|order| order.is_used)
    }

    pub fn latest(&self, service: &Name) -> Latest {
        let progress = self.progress(service, |progress| progress.clone());
        Latest { progress, now: Instant::now(), time: Timestamp::now() }
    }

    pub fn startup(&self, scaled: &Scaled, pods: &[Arc<PodInfo>]) -> Startup {
        let is_removed = |service: &Name, pod: &PodInfo| {
            self.progress.lock().get(service).is_some_and(|progress| progress.has_removed(pod, Instant::now()))
        };
        Startup::of(&self.cluster, scaled, pods, is_removed)
    }

    /// The pods that Kubernetes would list for the Service.
    pub(crate) fn pods_behind(&self, service: &ServiceInfo) -> Vec<Arc<PodInfo>> {
        let pods = service.pod_key().into_iter().flat_map(|key| self.cluster.pods.find(key));
        pods.filter(|pod| service.selects(&pod.labels) && !(pod.finished || pod.runs_once || pod.terminating)).collect()
    }

    /// Whether a ScaledService writes the endpoints of the Service with this key.
    pub fn is_held(&self, service: Key) -> bool {
        self.cluster.scaled.find(service).iter().any(|scaled| {
            let mut unbound = scaled.status.unbound.iter().flat_map(|unbound| &unbound.services);
            scaled.holds(service) || unbound.any(|name| scaled.service_key(name) == service)
        })
    }

    /// Changes with whatever may make injection succeed where it has failed.
    pub fn injection_hash(&self, scaled: &Scaled) -> String {
        let workload = self.caches.workload(&scaled.name, &scaled.spec.scale_target_ref);
        hash(&(&self.injector_hash, scaled.generation, workload.as_ref().map(|workload| &workload.template)))
    }

    pub fn api<K: Namespaced>(&self, beside: &Name) -> Api<K> {
        Api::namespaced(self.cluster.client.clone(), &beside.namespace)
    }

    /// Applies a JSON merge patch. An object that is gone needs none.
    pub async fn patch<K: Namespaced>(&self, name: &Name, patch: serde_json::Value) -> kube::Result<()> {
        found(self.api::<K>(name).patch(&name.name, &patch_params(), &Patch::Merge(patch)).await).map(drop)
    }

    pub async fn delete<K: Namespaced>(&self, name: &Name) -> kube::Result<()> {
        found(self.api::<K>(name).delete(&name.name, &Default::default()).await).map(drop)
    }
}

pub trait Namespaced:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug
{
}

impl<K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug> Namespaced
    for K
{
}
