//! Reads each ScaledService's triggers and resource usage.
//!
//! Every autoscaler replica polls, so that a standby has readings when it takes over.

mod credentials;
pub(crate) mod usage;

use crate::cluster::Cluster;
use crate::cluster::reserved::owner_against;
use crate::cluster::scaled::Scaled;
use credentials::InNamespace;
use kube_api::name::Name;
use kube_api::resource::Signals;
use kube_api::resource::status::Binding;
use model::revision::RevisionId;
use parking_lot::Mutex;
use policy::signal::{Reading, Requests, SignalSpec, TriggerSpec, Usage};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;
use triggers::Poller;

/// The HPA's period, and the resolution of metrics-server as it ships.
const USAGE_INTERVAL_MAX: Duration = Duration::from_secs(15);

/// The autoscaler, which this crate does not depend on.
pub trait Sink: Send + Sync {
    /// Sets or clears what a revision scales on. It is called before a snapshot has the revision.
    fn set_signals(&self, revision: &RevisionId, spec: Option<Arc<SignalSpec>>);

    fn observe(&self, revision: &RevisionId, reading: &Reading);
}

/// Each signal that has been read, with its error if the last reading failed.
pub type Health = BTreeMap<String, Option<Arc<str>>>;

/// The polling tasks of all services.
pub struct Sources {
    cluster: Arc<Cluster>,
    sink: Arc<dyn Sink>,
    running: Mutex<HashMap<Name, Running>>,
}

struct Running {
    service: Arc<Service>,
    _tasks: JoinSet<()>,
}

/// What one service's tasks share.
struct Service {
    cluster: Arc<Cluster>,
    sink: Arc<dyn Sink>,
    name: Name,
    uid: Arc<str>,
    binding: Binding,
    signals: Arc<Signals>,
    health: Mutex<Health>,
}

impl Sources {
    pub fn new(cluster: Arc<Cluster>, sink: Arc<dyn Sink>) -> Sources {
        Sources { cluster, sink, running: Mutex::default() }
    }

    /// Starts, replaces or stops a service's tasks.
    pub(crate) fn update(&self, name: &Name, scaled: Option<&Scaled>) {
        let mut running = self.running.lock();
        let Some((scaled, binding)) = scaled.and_then(|scaled| Some((scaled, scaled.status.binding.as_ref()?))) else {
            running.remove(name);
            return self.sink.set_signals(name, None);
        };
        let current = running.get(name).map(|running| &running.service).filter(|service| service.uid == scaled.uid);
        let signals = match (self.cluster.links(name).signals_of(scaled), current) {
            (Ok(Some(signals)), _) => signals,
            (Ok(None), _) => {
                running.remove(name);
                return self.sink.set_signals(name, None);
            }
            (Err(_), Some(current)) => current.signals.clone(),
            (Err(_), None) => return self.sink.set_signals(name, Some(Arc::new(placeholder_spec(binding)))),
        };
        if current.is_some_and(|current| current.signals == signals && current.binding == *binding) {
            return;
        }
        self.sink.set_signals(name, Some(Arc::new(signals.spec.clone())));
        let service = Arc::new(Service {
            cluster: self.cluster.clone(),
            sink: self.sink.clone(),
            name: name.clone(),
            uid: scaled.uid.clone(),
            binding: binding.clone(),
            signals,
            health: Mutex::default(),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(service.clone().poll_triggers());
        if !service.signals.spec.resources.is_empty() {
            tasks.spawn(service.clone().poll_usage());
        }
        running.insert(name.clone(), Running { service, _tasks: tasks });
        self.cluster.notify(name);
    }

    /// A service's health, and whether it covers all signals. `None` if nothing is polled.
    pub fn health(&self, name: &Name) -> Option<(Health, bool)> {
        let service = self.running.lock().get(name)?.service.clone();
        let health = service.health.lock().clone();
        let spec = &service.signals.spec;
        let is_complete = health.len() == spec.triggers.len() + usize::from(!spec.resources.is_empty());
        let has_signals = !spec.triggers.is_empty() || !spec.resources.is_empty();
        has_signals.then_some((health, is_complete))
    }
}

/// Stands in for invalid signals when no valid ones are known, as after a restart. A trigger that is
/// never read keeps the pods; without it a worker would count as idle.
fn placeholder_spec(binding: &Binding) -> SignalSpec {
    SignalSpec {
        requests: if binding.route.is_some() { Requests::Scale } else { Requests::Never },
        triggers: vec![TriggerSpec::new("invalid-spec", "invalid", Duration::ZERO)],
        ..SignalSpec::default()
    }
}

impl Service {
    async fn poll_triggers(self: Arc<Self>) {
        let client = self.cluster.client.clone();
        let namespace = self.name.namespace.clone();
        let poller = Poller {
            namespace: namespace.to_string(),
            name: self.name.name.to_string(),
            triggers: self.signals.triggers.clone(),
            interval: self.signals.interval,
            credentials: Arc::new(InNamespace { client, namespace, binding: self.binding.clone() }),
            local_addresses: false,
        };
        let service = self.clone();
        let forbidden = move |ip| Some(owner_against(&service.cluster, &service.name.namespace, ip)?.refusal());
        triggers::poller::run_except(poller, Arc::new(forbidden), move |reading| self.report(&reading)).await;
    }

    async fn poll_usage(self: Arc<Self>) {
        loop {
            let pods = self.cluster.scaled.get(&self.name).map(|scaled| self.cluster.pods_of(&scaled));
            let usage = usage::read(&self.cluster.client, &self.binding.selector, &pods.unwrap_or_default()).await;
            self.report(&Reading::Usage(usage.map(Arc::new).map_err(Arc::from)));
            sleep(self.signals.interval.min(USAGE_INTERVAL_MAX)).await;
        }
    }

    fn report(&self, reading: &Reading) {
        self.sink.observe(&self.name, reading);
        let (signal, error) = match reading {
            Reading::Usage(Ok(usage)) => ("resource usage".to_owned(), self.missing_request(usage)),
            Reading::Usage(Err(error)) => ("resource usage".to_owned(), Some(error.clone())),
            Reading::Trigger { name, value } => (format!("trigger {name}"), value.as_ref().err().cloned()),
            Reading::Activated { .. } => return,
        };
        if self.health.lock().insert(signal, error.clone()) != Some(error) {
            self.cluster.notify(&self.name);
        }
    }

    fn missing_request(&self, usage: &Usage) -> Option<Arc<str>> {
        let relative = self.signals.spec.resources.iter();
        let mut relative = relative.filter(|spec| matches!(spec.target, policy::hpa::ResourceTarget::Utilization(_)));
        let missing = relative.find_map(|spec| {
            usage.pods.iter().find_map(|pod| pod.request(spec.resource, spec.container.as_deref()).err())
        });
        missing.map(Arc::from)
    }
}
