//! What is kept of Revisions, Endpoints and Services. Knative's role for the activator allows
//! neither pods nor EndpointSlices.

use k8s_openapi::api::core::v1::{EndpointAddress, Endpoints, Service};
use kube::api::{ApiResource, GroupVersionKind, ObjectMeta};
use kube_api::cache::{Cache, Entry};
use kube_api::changes::Changes;
use kube_api::client::Clients;
use kube_api::name::Name;
use kube_api::names;
use kube_api::watch::Watch;
use kube_ingress::gateway::api::Object;
use model::revision::{NO_LIMIT, Timeouts};
use model::service::PodName;
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(300);

/// The pods of one revision that have announced themselves, with their address and when they did.
pub(super) type Announced = BTreeMap<PodName, (IpAddr, Instant)>;

#[derive(Default)]
pub(super) struct Objects {
    pub(super) revisions: Cache<RevisionInfo>,
    pub(super) endpoints: Cache<RevisionEndpoints>,
    pub(super) services: Cache<PrivateService>,
    system: Cache<SystemEndpoints>,
    pub(super) announced: Mutex<HashMap<Name, Announced>>,
    /// The revisions to look at again.
    pub(super) changes: Changes,
    /// The ready activators.
    pub(super) activators: watch::Sender<BTreeSet<IpAddr>>,
    /// The ready replicas behind the public ingress Service; `None` while it does not exist.
    pub(super) ingress: watch::Sender<Option<BTreeSet<IpAddr>>>,
}

impl Objects {
    pub(super) fn watch(clients: &Clients, tasks: &mut JoinSet<()>) -> Arc<Objects> {
        let objects = Arc::<Objects>::default();
        let this = objects.clone();
        let Clients { watch_client: client, namespace, .. } = clients.clone();
        tasks.spawn(async move {
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("serving.knative.dev", "v1", "Revision"));
            let revisions = Watch::all(client.clone(), resource);
            let system = Watch::of::<Endpoints>(client.clone()).in_namespace(&namespace);
            tokio::select! {
                () = this.revisions.follow(revisions, |name, _| this.changes.add(name)) => {}
                () = this.endpoints.watch(client.clone(), |endpoints| this.changes.add(&endpoints.revision)) => {}
                () = this.services.watch(client.clone(), |service| this.changes.add(&service.revision)) => {}
                () = this.system.follow(system, |name, _| this.system_changed(name)) => {}
            }
        });
        objects
    }

    fn system_changed(&self, name: &Name) {
        let ready = self.system.get(name).map(|endpoints| endpoints.0.clone());
        match &*name.name {
            names::KNATIVE_ACTIVATORS => _ = self.activators.send_replace(ready.unwrap_or_default()),
            names::INGRESS if *self.ingress.borrow() != ready => _ = self.ingress.send_replace(ready),
            _ => {}
        }
    }

    /// Resolves once the first lists are complete.
    pub(super) async fn synced(&self) {
        tokio::join!(self.revisions.synced(), self.endpoints.synced(), self.services.synced(), self.system.synced());
    }
}

fn label<'m>(meta: &'m ObjectMeta, key: &str) -> &'m str {
    meta.labels.as_ref().and_then(|labels| labels.get(key)).map_or("", String::as_str)
}

fn revision_of(name: Name, meta: &ObjectMeta) -> Name {
    Name::new(name.namespace, label(meta, "serving.knative.dev/revision"))
}

#[derive(Debug, PartialEq)]
pub(super) struct RevisionInfo {
    pub(super) service: Arc<str>,
    pub(super) configuration: Arc<str>,
    pub(super) container_concurrency: u32,
    pub(super) timeouts: Timeouts,
    /// The name of its clear-text port in Services and Endpoints.
    pub(super) port: &'static str,
    /// False if the kubelet runs a probe whose result the sidecar cannot know.
    pub(super) sidecar_knows_readiness: bool,
}

impl Entry for RevisionInfo {
    type Object = Object<Value>;

    fn new(_: Name, Object { metadata, spec, .. }: Self::Object, _: Option<&RevisionInfo>) -> RevisionInfo {
        let containers = spec["containers"].as_array().map_or(&[][..], Vec::as_slice);
        let serving = containers.iter().find(|container| container["ports"][0].is_object()).or(containers.first());
        let serving = serving.unwrap_or(&Value::Null);
        let timeout = |field: &str| {
            let seconds = spec[field].as_u64().filter(|seconds| *seconds > 0)?;
            Some(Duration::from_secs(seconds).min(NO_LIMIT))
        };
        let total = timeout("timeoutSeconds").unwrap_or(DEFAULT_TIMEOUT);
        let response_start = timeout("responseStartTimeoutSeconds");
        let idle = timeout("idleTimeoutSeconds");
        RevisionInfo {
            service: label(&metadata, "serving.knative.dev/service").into(),
            configuration: label(&metadata, "serving.knative.dev/configuration").into(),
            container_concurrency: spec["containerConcurrency"].as_u64().and_then(|n| n.try_into().ok()).unwrap_or(0),
            timeouts: Timeouts { total, response_start, idle, upgrade: Some(total) },
            port: if serving["ports"][0]["name"] == "h2c" { "http2" } else { "http" },
            sidecar_knows_readiness: serving["readinessProbe"]["exec"].is_null()
                && containers.iter().all(|container| container["startupProbe"].is_null()),
        }
    }
}

/// A revision's private Endpoints, which list its pods, or its public ones.
#[derive(Debug, PartialEq)]
pub(super) struct RevisionEndpoints {
    revision: Name,
    pub(super) subsets: Vec<Subset>,
}

#[derive(Debug, PartialEq)]
pub(super) struct Subset {
    pub(super) ports: Ports,
    /// Name, address and whether it is ready.
    pub(super) pods: Vec<(PodName, IpAddr, bool)>,
}

/// The ports that take requests, by name.
#[derive(Debug, PartialEq)]
pub(super) struct Ports(Vec<(&'static str, u16)>);

impl Ports {
    fn new<'a>(all: impl Iterator<Item = (Option<&'a str>, i32)>) -> Ports {
        let known = |(name, number): (Option<&str>, i32)| {
            ["http", "http2", "https"].into_iter().find(|known| name == Some(known)).zip(number.try_into().ok())
        };
        Ports(all.filter_map(known).collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<u16> {
        self.0.iter().find(|(own, _)| *own == name).map(|(_, number)| *number)
    }
}

impl Entry for RevisionEndpoints {
    type Object = Endpoints;
    const LABELS: Option<&'static str> = Some("networking.internal.knative.dev/serviceType");

    fn new(name: Name, endpoints: Endpoints, _: Option<&RevisionEndpoints>) -> RevisionEndpoints {
        let pod = |address: &EndpointAddress, ready| {
            let name = address.target_ref.as_ref().and_then(|target| target.name.as_ref()).unwrap_or(&address.ip);
            Some((name.as_str().into(), address.ip.parse().ok()?, ready))
        };
        let subsets = endpoints.subsets.iter().flatten().map(|subset| {
            let ready = subset.addresses.iter().flatten().filter_map(|address| pod(address, true));
            let others = subset.not_ready_addresses.iter().flatten().filter_map(|address| pod(address, false));
            let ports = Ports::new(subset.ports.iter().flatten().map(|port| (port.name.as_deref(), port.port)));
            Subset { ports, pods: ready.chain(others).collect() }
        });
        RevisionEndpoints { revision: revision_of(name, &endpoints.metadata), subsets: subsets.collect() }
    }
}

/// The Service that selects a revision's pods.
#[derive(Debug, PartialEq)]
pub(super) struct PrivateService {
    revision: Name,
    pub(super) address: Option<IpAddr>,
    pub(super) ports: Ports,
}

impl Entry for PrivateService {
    type Object = Service;
    const LABELS: Option<&'static str> = Some("networking.internal.knative.dev/serviceType=Private");

    fn new(name: Name, service: Service, _: Option<&PrivateService>) -> PrivateService {
        let spec = service.spec.unwrap_or_default();
        PrivateService {
            revision: revision_of(name, &service.metadata),
            address: spec.cluster_ip.and_then(|address| address.parse().ok()),
            ports: Ports::new(spec.ports.iter().flatten().map(|port| (port.name.as_deref(), port.port))),
        }
    }
}

/// The ready addresses of a Service in the system namespace.
#[derive(PartialEq)]
struct SystemEndpoints(BTreeSet<IpAddr>);

impl Entry for SystemEndpoints {
    type Object = Endpoints;

    fn new(_: Name, endpoints: Endpoints, _: Option<&SystemEndpoints>) -> SystemEndpoints {
        let ready = endpoints.subsets.iter().flatten().flat_map(|subset| subset.addresses.iter().flatten());
        SystemEndpoints(ready.filter_map(|address| address.ip.parse().ok()).collect())
    }
}
