//! Plans the EndpointSlices of a Service. No I/O.
//!
//! Two rules keep connections alive under network plugins such as Cilium:
//! - An endpoint that departs stays listed as terminating while its pod lives, as in Kubernetes' own slices. The plugin
//!   would reset the connections of one that is removed.
//! - A terminating endpoint that is to become ready again *returns*: it is first *withdrawn* from its slice, and then
//!   listed in another. Cilium before 1.18 misses that change within one slice, because Kubernetes never makes it.

use super::plan::Write;
use k8s_openapi::api::core::v1::{ObjectReference, ServicePort};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointPort, EndpointSlice};
use kube::ResourceExt;
use kube::api::ObjectMeta;
use kube_api::names::{self, MANAGER_LABEL, SERVICE_LABEL};
use kube_api::resource::status::{RequestPath, ScaledPort};
use kube_api::vendors::row::Setting;
use kube_checks::inputs::{BoundService, Inputs};
use kube_checks::objects::{Manager, ServiceInfo, SliceInfo, fingerprint, is_ready, listed_key};
use kube_checks::ports;
use kube_watch::cluster::pod::PodInfo;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The API's limit of endpoints in one slice.
const ENDPOINTS_MAX: usize = 1000;

/// Where a Service should lead.
pub(super) struct Destination {
    pub(super) path: RequestPath,
    pub(super) pods: Vec<Arc<PodInfo>>,
    /// The activator ports that accept connections. A Service port without an open one leads straight to the app.
    pub(super) open_ports: Vec<u16>,
}

/// How a slice lists a pod.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// It gets new connections.
    Ready,
    /// It has been ready, and may still have connections.
    Terminating,
    /// It gets no connections, and is listed so that Prometheus finds it.
    NotReady,
}

/// A pod at one of its ports.
struct Backend<'a> {
    port: u16,
    pod: &'a PodInfo,
    is_ready: bool,
    /// Whether it is listed as not ready, rather than left out, while it gets no connections.
    is_shown: bool,
}

/// The slices that a Service should have.
#[derive(Default)]
struct Desired {
    /// The writes that take returning endpoints out of their slices. They come first.
    withdrawals: Vec<Write>,
    slices: Vec<EndpointSlice>,
}

/// Makes every port of the Service lead to the app's own, as Kubernetes would.
pub(super) fn to_app(inputs: &Inputs<'_>, service: &BoundService, pods: &[Arc<PodInfo>]) -> Vec<Write> {
    route(inputs, service, &Destination { path: RequestPath::Direct, pods: pods.to_vec(), open_ports: Vec::new() })
}

/// Deletes every slice that Zeroscale manages.
pub(super) fn delete(existing: &[Arc<SliceInfo>]) -> Vec<Write> {
    writes(existing, Desired::default())
}

/// Points the Service at the pods or the activators.
pub(super) fn route(inputs: &Inputs<'_>, service: &BoundService, destination: &Destination) -> Vec<Write> {
    let mut desired = Desired::default();
    for port in service.info.ports() {
        let backends = backends(inputs, service, port, destination);
        for family in service.info.spec.ip_families.iter().flatten() {
            Group { service, port, family }.add(&backends, &mut desired);
        }
    }
    // Slices with a ready endpoint are written first, so that the Service always has one.
    desired.slices.sort_by_key(|slice| !slice.endpoints.iter().any(is_ready));
    writes(&service.slices, desired)
}

/// Returns the pods and the activators that one port of the Service may list.
fn backends<'a>(
    inputs: &'a Inputs<'_>,
    service: &BoundService,
    port: &ServicePort,
    destination: &'a Destination,
) -> Vec<Backend<'a>> {
    let ScaledPort { target_port, .. } = port.into();
    let route = ports::route_of(inputs.scaled, &service.info, port);
    let route = route.filter(|route| destination.open_ports.contains(&route.activator_port));
    // A sidecar stands in front of the app's main port only.
    let is_main_port = route.is_some_and(|route| inputs.scaled.other_ports().all(|other| other != route));
    let is_proxied = route.is_some() && destination.path == RequestPath::Activator;
    // A cloud load balancer also sends to endpoints that are not ready, if they pass its health check. So a Service
    // whose path is pinned lists no such endpoints.
    let shows_pods = service.cause_of(Setting::PinnedPath).is_none();

    let mut backends = Vec::new();
    for pod in &destination.pods {
        let is_serving = pod.is_serving();
        let is_draining = pod.terminating && !pod.node_is_down;
        let number = if is_main_port { pod.serving_port(&target_port) } else { pod.app_port(&target_port) };
        if let Some(port) = number
            && (is_serving || is_draining)
        {
            backends.push(Backend {
                port,
                pod,
                is_ready: is_serving && !is_proxied,
                is_shown: is_serving && shows_pods,
            });
        }
    }
    if let Some(route) = route {
        for pod in &inputs.activators.all {
            let is_chosen = inputs.activators.chosen.iter().any(|chosen| chosen.uid == pod.uid);
            backends.push(Backend {
                port: route.activator_port,
                pod,
                is_ready: is_chosen && is_proxied,
                is_shown: false,
            });
        }
    }
    backends
}

/// The slices for one port of a Service and one address family.
struct Group<'a> {
    service: &'a BoundService,
    port: &'a ServicePort,
    family: &'a str,
}

impl Group<'_> {
    /// Adds the group's slices to `desired`.
    fn add(&self, backends: &[Backend<'_>], desired: &mut Desired) {
        let prefix = self.name_prefix();
        let mut existing: Vec<_> =
            ours(&self.service.slices).filter(|slice| slice.name.name.starts_with(&prefix)).collect();
        let endpoints_by_port = self.endpoints_by_port(backends, &existing);

        // The name of a slice with a withdrawal is not reused, so that a returning endpoint lands in another slice.
        let mut taken_names = Vec::new();
        for slice in existing.extract_if(.., |slice| backends.iter().any(|backend| backend.returns_in(slice))) {
            desired.withdrawals.push(self.withdrawal(slice, backends));
            taken_names.push(slice.name.name.to_string());
        }

        // Each port number keeps its slice, so that no write removes endpoints before another has added them.
        let mut slices = Vec::new();
        for (number, endpoints) in endpoints_by_port {
            for chunk in endpoints.chunks(ENDPOINTS_MAX) {
                let reused = existing.extract_if(.., |slice| slice.port == Some(number)).next();
                let name = reused.map(|slice| slice.name.name.to_string());
                taken_names.extend(name.clone());
                slices.push(self.slice(name, number, chunk.to_vec()));
            }
        }
        let mut free_names =
            (0_usize..).map(|index| format!("{prefix}{index}")).filter(|name| !taken_names.contains(name));
        for slice in slices.iter_mut().filter(|slice| slice.metadata.name.is_none()) {
            slice.metadata.name = free_names.next();
        }
        desired.slices.extend(slices);
    }

    fn name_prefix(&self) -> String {
        let Group { service, port, family } = *self;
        let protocol = port.protocol.as_deref().unwrap_or_default();
        format!("{}-zeroscale-{protocol}{}-{family}-", service.info.name.name, port.port).to_ascii_lowercase()
    }

    /// Groups the endpoints by port number, because a slice has only one. Activators and pods have different numbers,
    /// and so may pods during a rollout.
    fn endpoints_by_port(
        &self,
        backends: &[Backend<'_>],
        existing: &[&Arc<SliceInfo>],
    ) -> BTreeMap<u16, Vec<Endpoint>> {
        let mut endpoints = BTreeMap::<u16, Vec<Endpoint>>::new();
        for backend in backends {
            let state = if backend.is_ready {
                State::Ready
            } else if existing.iter().any(|slice| backend.state_in(slice).is_some()) {
                State::Terminating
            } else if backend.is_shown {
                State::NotReady
            } else {
                continue;
            };
            if let Some(endpoint) = self.endpoint(backend.pod, state) {
                endpoints.entry(backend.port).or_default().push(endpoint);
            }
        }
        endpoints
    }

    /// Returns the write that takes the returning endpoints out of `slice`.
    ///
    /// A ready endpoint stays even if its pod has failed. kube-proxy refuses the connections to a Service without
    /// one, whereas those to a crashed activator wait for its restart.
    fn withdrawal(&self, slice: &SliceInfo, backends: &[Backend<'_>]) -> Write {
        let mut endpoints = slice.ready_beside_terminating.clone();
        for backend in backends {
            if !backend.is_ready && backend.state_in(slice) == Some(State::Terminating) {
                endpoints.extend(self.endpoint(backend.pod, State::Terminating));
            }
        }
        match slice.port {
            Some(number) if !endpoints.is_empty() => {
                Write::Slice(self.slice(Some(slice.name.name.to_string()), number, endpoints).into())
            }
            _ => Write::DeleteSlice(slice.name.clone()),
        }
    }

    fn slice(&self, name: Option<String>, number: u16, endpoints: Vec<Endpoint>) -> EndpointSlice {
        EndpointSlice {
            metadata: metadata(&self.service.info, name),
            address_type: self.family.to_owned(),
            endpoints,
            ports: Some(vec![EndpointPort {
                name: Some(self.port.name.clone().unwrap_or_default()),
                port: Some(number.into()),
                protocol: self.port.protocol.clone(),
                app_protocol: self.port.app_protocol.clone(),
            }]),
        }
    }

    fn endpoint(&self, pod: &PodInfo, state: State) -> Option<Endpoint> {
        let address = pod.ips.iter().find(|ip| ip.is_ipv6() == (self.family == "IPv6"))?;
        let ready = Some(state == State::Ready);
        let serving = Some(state == State::Ready || (state == State::Terminating && pod.ready));
        let terminating = Some(state == State::Terminating);
        let target_ref = match self.service.cause_of(Setting::SlicesNameNoPods) {
            // The UID stays, because we find our endpoints by it.
            Some(_) => ObjectReference { uid: Some(pod.uid.clone()), ..ObjectReference::default() },
            None => reference(pod),
        };
        Some(Endpoint {
            addresses: vec![address.to_string()],
            conditions: Some(EndpointConditions { ready, serving, terminating }),
            node_name: pod.node.clone(),
            target_ref: Some(target_ref),
            ..Endpoint::default()
        })
    }
}

impl Backend<'_> {
    /// Returns `None` unless the slice lists this backend as ready or terminating.
    fn state_in(&self, slice: &SliceInfo) -> Option<State> {
        if slice.port != Some(self.port) {
            return None;
        }
        let is_ready = slice.pods.get(&listed_key(&self.pod.uid))?;
        Some(if *is_ready { State::Ready } else { State::Terminating })
    }

    /// Whether this backend is to be ready, while the slice still lists it as terminating.
    fn returns_in(&self, slice: &SliceInfo) -> bool {
        self.is_ready && self.state_in(slice) == Some(State::Terminating)
    }
}

fn metadata(service: &ServiceInfo, name: Option<String>) -> ObjectMeta {
    // Kubernetes' own slices carry the Service's labels too.
    let mut labels = service.labels.clone();
    labels.insert(SERVICE_LABEL.to_owned(), service.name.name.to_string());
    labels.insert(MANAGER_LABEL.to_owned(), names::MANAGER.to_owned());
    labels.insert(names::NO_BACKUP_LABEL.to_owned(), "true".to_owned());
    // The Service is the owner, because a foreground deletion of the ScaledService would remove the slices too early.
    ObjectMeta { name, labels: Some(labels), owner_references: Some(vec![service.as_owner()]), ..ObjectMeta::default() }
}

pub(super) fn reference(pod: &PodInfo) -> ObjectReference {
    ObjectReference {
        kind: Some("Pod".to_owned()),
        namespace: Some(pod.name.namespace.to_string()),
        name: Some(pod.name.name.to_string()),
        uid: Some(pod.uid.clone()),
        ..ObjectReference::default()
    }
}

/// Returns the withdrawals, then the writes of the slices that differ, then the deletions of our other slices.
fn writes(existing: &[Arc<SliceInfo>], Desired { withdrawals, slices }: Desired) -> Vec<Write> {
    let mut surplus: Vec<_> = ours(existing).collect();
    // A slice that a withdrawal deletes must not be deleted a second time.
    for withdrawal in &withdrawals {
        if let Write::DeleteSlice(name) = withdrawal {
            surplus.retain(|slice| slice.name != *name);
        }
    }
    let mut writes = withdrawals;
    for slice in slices {
        let name = slice.name_any();
        let stored = surplus.extract_if(.., |stored| *stored.name.name == name).next();
        let is_current = stored.is_some_and(|stored| stored.manager == Manager::Zeroscale(fingerprint(&slice)));
        if !is_current {
            writes.push(Write::Slice(slice.into()));
        }
    }
    writes.extend(surplus.iter().map(|slice| Write::DeleteSlice(slice.name.clone())));
    writes
}

fn ours(slices: &[Arc<SliceInfo>]) -> impl Iterator<Item = &Arc<SliceInfo>> {
    slices.iter().filter(|slice| matches!(slice.manager, Manager::Zeroscale(_)))
}
