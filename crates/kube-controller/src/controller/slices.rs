//! The EndpointSlices of a Service.

use super::plan::Write;
use k8s_openapi::api::core::v1::{ObjectReference, ServicePort};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointPort, EndpointSlice};
use kube::ResourceExt;
use kube::api::ObjectMeta;
use kube_api::names::{self, MANAGER_LABEL, SERVICE_LABEL};
use kube_api::resource::status::{RequestPath, ScaledPort};
use kube_api::vendors::row::Setting;
use kube_state::inputs::{BoundService, Inputs};
use kube_state::objects::{Manager, ServiceInfo, SliceInfo, fingerprint, is_ready, listed_key};
use kube_state::ports;
use kube_watch::cluster::pod::PodInfo;
use model::world::Path;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The API's limit of endpoints in one slice.
const ENDPOINTS_MAX: usize = 1000;

/// Where requests go, given the path that was ordered.
pub(super) fn path(ordered: Path, inputs: &Inputs<'_>, pods: &[Arc<PodInfo>]) -> RequestPath {
    let serving = || pods.iter().filter(|pod| pod.is_serving());
    let scaled = inputs.scaled;
    let sidecar_counts = |pod: &Arc<PodInfo>| {
        let sidecar = scaled.route().and_then(|route| pod.sidecar_for(&route.port.target_port));
        sidecar.is_some_and(|sidecar| sidecar.reports_for(&scaled.name.name))
    };
    // Only an activator can limit and count for any other pod.
    let may_bypass = !inputs.pins_path() && serving().all(sidecar_counts);
    let is_wanted = ordered == Path::Direct || !inputs.activators.chosen.iter().any(|pod| pod.is_serving());
    let bypasses = inputs.activators.chosen.is_empty() || (may_bypass && is_wanted);
    if serving().next().is_some() && bypasses { RequestPath::Direct } else { RequestPath::Activator }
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
    /// It is listed even if it has never been ready there.
    is_shown: bool,
}

/// The slices that a Service should have.
#[derive(Default)]
struct Desired {
    /// They come first, and take endpoints that are to become ready again out of their slices.
    withdrawals: Vec<Write>,
    slices: Vec<EndpointSlice>,
}

/// Makes every port of the Service lead to the app's own, as Kubernetes would.
pub(super) fn plain(inputs: &Inputs<'_>, service: &BoundService, pods: &[Arc<PodInfo>]) -> Vec<Write> {
    route(inputs, service, (RequestPath::Direct, &[]), pods)
}

/// Deletes all of ours.
pub(super) fn delete(existing: &[Arc<SliceInfo>]) -> Vec<Write> {
    writes(existing, Desired::default())
}

/// Points the Service at the pods or the activators. Only routes whose activator port is `open` are used.
///
/// An endpoint that departs stays listed as terminating while its pod lives, as with Kubernetes' own
/// slices. Network plugins such as Cilium reset the connections of one that is removed.
pub(super) fn route(
    inputs: &Inputs<'_>,
    service: &BoundService,
    (path, open): (RequestPath, &[u16]),
    pods: &[Arc<PodInfo>],
) -> Vec<Write> {
    let BoundService { info, .. } = service;
    let scaled = inputs.scaled;
    let mut desired = Desired::default();
    let living = || pods.iter().filter(|pod| pod.is_serving() || (pod.terminating && !pod.node_is_down));
    // A cloud load balancer also sends to endpoints that are not ready, if they pass its health check.
    let shows_pods = service.cause_of(Setting::PinnedPath).is_none();
    for port in info.ports() {
        let ScaledPort { target_port, .. } = port.into();
        let route = ports::route_of(scaled, info, port).filter(|route| open.contains(&route.activator_port));
        let has_sidecars = route.is_some_and(|route| scaled.other_ports().all(|other| other != route));
        let is_proxied = route.is_some() && path == RequestPath::Activator;
        let own = living().filter_map(|pod| {
            let port = if has_sidecars { pod.serving_port(&target_port) } else { pod.app_port(&target_port) }?;
            let is_serving = pod.is_serving();
            Some(Backend { port, pod, is_ready: is_serving && !is_proxied, is_shown: is_serving && shows_pods })
        });
        let activators = inputs.activators.all.iter().filter_map(|pod| {
            let is_chosen = inputs.activators.chosen.iter().any(|chosen| chosen.uid == pod.uid);
            Some(Backend { port: route?.activator_port, pod, is_ready: is_chosen && is_proxied, is_shown: false })
        });
        let backends: Vec<_> = own.chain(activators).collect();
        for family in info.spec.ip_families.iter().flatten() {
            Group { service, port, family }.add(&backends, &mut desired);
        }
    }
    desired.slices.sort_by_key(|slice| !slice.endpoints.iter().any(is_ready));
    writes(&service.slices, desired)
}

/// The slices for one port of a Service and one address family.
struct Group<'a> {
    service: &'a BoundService,
    port: &'a ServicePort,
    family: &'a str,
}

impl Group<'_> {
    /// A slice has one port number: activators and pods have different ones, and so may pods during a rollout.
    fn add(&self, backends: &[Backend<'_>], desired: &mut Desired) {
        let Group { service, port, family } = *self;
        let protocol = port.protocol.as_deref().unwrap_or_default();
        let prefix = format!("{}-zeroscale-{protocol}{}-{family}-", service.info.name.name, port.port);
        let prefix = prefix.to_ascii_lowercase();
        let is_own = |slice: &&Arc<SliceInfo>| {
            matches!(slice.manager, Manager::Zeroscale(_)) && slice.name.name.starts_with(&prefix)
        };
        let mut existing: Vec<_> = service.slices.iter().filter(is_own).collect();
        let mut by_number = BTreeMap::<u16, Vec<Endpoint>>::new();
        for backend in backends {
            let state = match backend.is_ready {
                true => State::Ready,
                false if existing.iter().any(|slice| backend.state_in(slice).is_some()) => State::Terminating,
                false if backend.is_shown => State::NotReady,
                false => continue,
            };
            if let Some(endpoint) = self.endpoint(backend.pod, state) {
                by_number.entry(backend.port).or_default().push(endpoint);
            }
        }
        let mut taken = Vec::new();
        // Kubernetes never makes a terminating endpoint ready again, and Cilium before 1.18 does not follow that.
        // It returns in another slice, because Cilium merges quick changes of one object.
        for slice in existing.extract_if(.., |slice| backends.iter().any(|backend| backend.returns_in(slice))) {
            desired.withdrawals.push(self.withdrawal(slice, backends));
            taken.push(slice.name.name.to_string());
        }
        // Each number keeps its slice, so that no write removes endpoints before another has added them.
        let chunks = by_number.iter().flat_map(|(number, all)| all.chunks(ENDPOINTS_MAX).map(|some| (*number, some)));
        let named = |(number, some)| {
            let slice = existing.extract_if(.., |slice| slice.port == Some(number)).next();
            (slice.map(|slice| slice.name.name.to_string()), number, some)
        };
        let chunks: Vec<_> = chunks.map(named).collect();
        taken.extend(chunks.iter().filter_map(|(name, ..)| name.clone()));
        let mut free = (0_usize..).map(|index| format!("{prefix}{index}")).filter(|name| !taken.contains(name));
        for (name, number, endpoints) in chunks {
            desired.slices.push(self.slice(name.or_else(|| free.next()), number, endpoints.to_vec()));
        }
    }

    /// Leaves the slice as it is, but for the endpoints that return.
    ///
    /// A ready endpoint stays even if its pod has failed. kube-proxy refuses the connections to a Service without
    /// one, whereas those to a crashed activator wait for its restart.
    fn withdrawal(&self, slice: &SliceInfo, backends: &[Backend<'_>]) -> Write {
        let staying = backends.iter().filter(|it| !it.is_ready && it.state_in(slice) == Some(State::Terminating));
        let mut endpoints = slice.ready_beside_terminating.clone();
        endpoints.extend(staying.filter_map(|it| self.endpoint(it.pod, State::Terminating)));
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
            // We still find our endpoints by it.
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
    /// `None` unless the slice lists it as ready or terminating.
    fn state_in(&self, slice: &SliceInfo) -> Option<State> {
        if slice.port != Some(self.port) {
            return None;
        }
        let is_ready = slice.pods.get(&listed_key(&self.pod.uid))?;
        Some(if *is_ready { State::Ready } else { State::Terminating })
    }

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
    // Not the ScaledService: its foreground deletion would remove the slices while they are needed.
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

/// Writes the slices that differ, then deletes the rest of ours.
fn writes(existing: &[Arc<SliceInfo>], Desired { withdrawals, slices }: Desired) -> Vec<Write> {
    let is_deleted = |slice: &SliceInfo| {
        withdrawals.iter().any(|write| matches!(write, Write::DeleteSlice(name) if *name == slice.name))
    };
    let is_ours = |slice: &&Arc<SliceInfo>| matches!(slice.manager, Manager::Zeroscale(_)) && !is_deleted(slice);
    let mut ours: Vec<_> = existing.iter().filter(is_ours).collect();
    let differing = slices.into_iter().filter(|slice| {
        let name = slice.name_any();
        let current = ours.extract_if(.., |current| *current.name.name == name).next();
        current.is_none_or(|current| current.manager != Manager::Zeroscale(fingerprint(slice)))
    });
    let applied: Vec<_> = differing.map(|slice| Write::Slice(slice.into())).collect();
    let deleted = ours.iter().map(|surplus| Write::DeleteSlice(surplus.name.clone()));
    withdrawals.into_iter().chain(applied).chain(deleted).collect()
}
