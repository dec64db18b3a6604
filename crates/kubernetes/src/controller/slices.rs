//! The EndpointSlices of a Service.

use super::objects::{MANAGER_LABEL, Manager, SERVICE_LABEL, ServiceInfo, SliceInfo, fingerprint};
use super::plan::Write;
use crate::api::{RequestPath, ScaledPort};
use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use crate::names;
use k8s_openapi::api::core::v1::{ObjectReference, ServicePort};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointPort, EndpointSlice};
use kube::ResourceExt;
use kube::api::ObjectMeta;
use policy::world::Path;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The API's limit of endpoints in one slice.
const ENDPOINTS_MAX: usize = 1000;

/// Where requests go, given the path that was ordered.
pub(super) fn path(ordered: Path, pods: &[Arc<PodInfo>], activators: &[Arc<PodInfo>]) -> RequestPath {
    let serving = || pods.iter().filter(|pod| pod.is_serving());
    // Only an activator can limit and count for a pod without a sidecar.
    let may_bypass = ordered == Path::Direct && serving().all(|pod| pod.sidecar.is_some());
    let must_bypass = activators.is_empty()
        || (!activators.iter().any(|pod| pod.is_serving()) && serving().all(|pod| pod.sidecar.is_some()));
    if serving().next().is_some() && (may_bypass || must_bypass) { RequestPath::Direct } else { RequestPath::Activator }
}

/// The slices that the Service should have. Each of its ports has its own, and
/// a name does not depend on the path, so a path switch is one atomic write.
pub(super) fn desired(
    service: &ServiceInfo,
    scaled: &Scaled,
    path: RequestPath,
    pods: &[Arc<PodInfo>],
    activators: &[Arc<PodInfo>],
) -> Vec<EndpointSlice> {
    let mut slices = Vec::new();
    for port in service.ports() {
        let ScaledPort { name, target_port, .. } = port.into();
        let serving = pods.iter().filter(|pod| pod.is_serving());
        let route = scaled.routes().find(|route| *route.service == *service.name.name && route.port.name == name);
        let backends: Vec<(Option<u16>, &Arc<PodInfo>)> = match (route, path) {
            (Some(route), RequestPath::Activator) => {
                activators.iter().map(|pod| (Some(route.activator_port), pod)).collect()
            }
            (Some(route), RequestPath::Direct) if scaled.other_ports().all(|other| other != route) => {
                serving.map(|pod| (pod.serving_port(&target_port), pod)).collect()
            }
            _ => serving.map(|pod| (pod.app_port(&target_port), pod)).collect(),
        };
        for family in service.spec.ip_families.iter().flatten() {
            // A named port can have different numbers during a rollout.
            let mut by_number = BTreeMap::<u16, Vec<Endpoint>>::new();
            for (number, endpoint) in backends.iter().filter_map(|(number, pod)| number.zip(endpoint(pod, family))) {
                by_number.entry(number).or_default().push(endpoint);
            }
            let chunks =
                by_number.iter().flat_map(|(number, all)| all.chunks(ENDPOINTS_MAX).map(|some| (*number, some)));
            slices.extend(chunks.enumerate().map(|(index, (number, endpoints))| EndpointSlice {
                metadata: metadata(service, port, family, index),
                address_type: family.clone(),
                endpoints: endpoints.to_vec(),
                ports: Some(vec![EndpointPort {
                    name: Some(name.clone()),
                    port: Some(number.into()),
                    protocol: port.protocol.clone(),
                    app_protocol: port.app_protocol.clone(),
                }]),
            }));
        }
    }
    slices
}

fn metadata(service: &ServiceInfo, port: &ServicePort, family: &str, index: usize) -> ObjectMeta {
    let name = service.name.name.to_string();
    let protocol = port.protocol.as_deref().unwrap_or_default();
    // Kubernetes' own slices carry the Service's labels too.
    let mut labels = service.labels.clone();
    labels.insert(SERVICE_LABEL.to_owned(), name.clone());
    labels.insert(MANAGER_LABEL.to_owned(), names::MANAGER.to_owned());
    ObjectMeta {
        name: Some(format!("{name}-zeroscale-{protocol}{}-{family}-{index}", port.port).to_ascii_lowercase()),
        labels: Some(labels),
        // Not the ScaledService: its foreground deletion would remove the slices while they are needed.
        owner_references: Some(vec![service.as_owner()]),
        ..ObjectMeta::default()
    }
}

fn endpoint(pod: &PodInfo, family: &str) -> Option<Endpoint> {
    let address = pod.ips.iter().find(|ip| ip.is_ipv6() == (family == "IPv6"))?;
    Some(Endpoint {
        addresses: vec![address.to_string()],
        conditions: Some(EndpointConditions { ready: Some(true), serving: Some(true), terminating: Some(false) }),
        node_name: pod.node.clone(),
        target_ref: Some(reference(pod)),
        ..Endpoint::default()
    })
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
pub(super) fn writes(existing: &[Arc<SliceInfo>], desired: Vec<EndpointSlice>) -> Vec<Write> {
    let mut ours: Vec<_> = existing.iter().filter(|slice| matches!(slice.manager, Manager::Zeroscale(_))).collect();
    let differing = desired.into_iter().filter(|slice| {
        let name = slice.name_any();
        let current = ours.extract_if(.., |current| *current.name.name == name).next();
        current.is_none_or(|current| current.manager != Manager::Zeroscale(fingerprint(slice)))
    });
    let applied: Vec<_> = differing.map(|slice| Write::Slice(slice.into())).collect();
    applied.into_iter().chain(ours.iter().map(|surplus| Write::DeleteSlice(surplus.name.clone()))).collect()
}
