//! A Service's Endpoints object. No I/O.
//!
//! It lists the pods at the app's own ports, so that a scrape neither wakes the service nor keeps it awake. Where an
//! ingress may read it, the activators are the ready addresses, even while the slices lead straight to the pods. The
//! pods are then listed as not ready, which an ingress skips and Prometheus does not.

use super::plan::Write;
use super::{adopt, slices};
use k8s_openapi::api::core::v1::{EndpointAddress, EndpointPort, EndpointSubset, Endpoints, ServicePort};
use kube::api::ObjectMeta;
use kube_api::hash::hash;
use kube_api::names::NO_BACKUP_LABEL;
use kube_api::resource::spec::EndpointsTarget;
use kube_api::resource::status::ScaledPort;
use kube_api::vendors::row::Setting;
use kube_checks::inputs::{BoundService, Inputs};
use kube_checks::objects::{HASH_LABEL, ServiceInfo};
use kube_checks::ports;
use kube_watch::cluster::pod::PodInfo;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Keeps Kubernetes from copying the Endpoints object into slices, which would bypass the activators.
const SKIP_MIRROR_LABEL: &str = "endpointslice.kubernetes.io/skip-mirror";
/// Kubernetes truncates its own Endpoints objects at this many addresses.
const ADDRESSES_MAX: usize = 1000;

/// Whether an ingress sends requests by the Endpoints object, which must then lead to the activators.
pub(super) fn lead_to_activators(inputs: &Inputs<'_>, service: &BoundService) -> bool {
    match inputs.scaled.spec.endpoints {
        Some(target) => target == EndpointsTarget::Activators,
        None => service.cause_of(Setting::EndpointsLeadToActivators).is_some(),
    }
}

/// Updates the Endpoints objects that lead to the pods, once Kubernetes has let go of them.
pub(super) fn writes(inputs: &Inputs<'_>) -> Vec<Write> {
    let is_due = |service: &&BoundService| {
        let is_taken_over =
            inputs.scaled.status.path.is_some() && adopt::take_over(&service.info, &service.slices).is_empty();
        is_taken_over && !lead_to_activators(inputs, service)
    };
    let pods = inputs.routed_pods();
    inputs.services.bound.iter().filter(is_due).filter_map(|service| to_pods(service, &pods)).collect()
}

/// Makes every port lead to the pods. Returns `None` if the Endpoints object is current.
pub(super) fn to_pods(service: &BoundService, pods: &[Arc<PodInfo>]) -> Option<Write> {
    let all: Vec<_> = service.info.ports().collect();
    write(service, of_pods(&service.info, &all, pods))
}

/// Makes each port whose activator port is `open` lead to the activators. `None` if the object is current.
pub(super) fn for_callers(
    inputs: &Inputs<'_>,
    service: &BoundService,
    open: &[u16],
    pods: &[Arc<PodInfo>],
) -> Option<Write> {
    let info = &*service.info;
    let activators: Vec<_> = inputs.activators.chosen.iter().filter_map(|pod| address(info, pod)).collect();
    if activators.is_empty() {
        return to_pods(service, pods);
    }
    let activator_port = |port: &ServicePort| {
        Some(ports::route_of(inputs.scaled, info, port)?.activator_port).filter(|number| open.contains(number))
    };
    let (proxied, others): (Vec<_>, Vec<_>) = info.ports().partition(|port| activator_port(port).is_some());
    // A proxied port has the activators as ready and the pods as not ready. Any other port has only the pods.
    let mut subsets = Vec::from_iter(subset(activators, proxied.iter().map(|port| (*port, activator_port(port)))));
    for EndpointSubset { addresses, ports, .. } in of_pods(info, &proxied, pods) {
        subsets.push(EndpointSubset { addresses: None, not_ready_addresses: addresses, ports });
    }
    subsets.extend(of_pods(info, &others, pods));
    write(service, subsets)
}

/// The serving pods, at the app's own numbers for these ports.
fn of_pods(service: &ServiceInfo, ports: &[&ServicePort], pods: &[Arc<PodInfo>]) -> Vec<EndpointSubset> {
    // A named port can have different numbers during a rollout.
    let mut by_numbers = BTreeMap::<Vec<Option<u16>>, Vec<EndpointAddress>>::new();
    for pod in pods.iter().filter(|pod| pod.is_serving()).take(ADDRESSES_MAX) {
        let Some(address) = address(service, pod) else { continue };
        let numbers = ports.iter().map(|port| pod.app_port(&ScaledPort::from(*port).target_port)).collect();
        by_numbers.entry(numbers).or_default().push(address);
    }
    let mut subsets = Vec::new();
    for (numbers, addresses) in by_numbers {
        subsets.extend(subset(addresses, ports.iter().copied().zip(numbers)));
    }
    subsets
}

/// `None` if no port has a number.
fn subset<'a>(
    addresses: Vec<EndpointAddress>,
    ports: impl Iterator<Item = (&'a ServicePort, Option<u16>)>,
) -> Option<EndpointSubset> {
    let ports = ports.filter_map(|(port, number)| {
        let name = port.name.clone();
        let protocol = port.protocol.clone();
        let app_protocol = port.app_protocol.clone();
        Some(EndpointPort { name, port: number?.into(), protocol, app_protocol })
    });
    let ports: Vec<_> = ports.collect();
    (!ports.is_empty()).then_some(EndpointSubset {
        addresses: Some(addresses),
        ports: Some(ports),
        not_ready_addresses: None,
    })
}

/// Returns `None` if the pod has no address in the Service's primary IP family.
fn address(service: &ServiceInfo, pod: &PodInfo) -> Option<EndpointAddress> {
    let is_ipv6 = service.spec.ip_families.iter().flatten().next().is_some_and(|family| family == "IPv6");
    let ip = pod.ips.iter().find(|ip| ip.is_ipv6() == is_ipv6)?.to_string();
    Some(EndpointAddress { ip, node_name: pod.node.clone(), target_ref: Some(slices::reference(pod)), hostname: None })
}

/// Returns `None` if the stored Endpoints object is current, as its hash label shows.
fn write(BoundService { info, endpoints, .. }: &BoundService, subsets: Vec<EndpointSubset>) -> Option<Write> {
    let mut labels = info.labels.clone();
    labels.insert(NO_BACKUP_LABEL.to_owned(), "true".to_owned());
    let hash = hash(&(&subsets, &labels, &info.uid));
    if endpoints.as_ref().is_some_and(|stored| stored.hash.as_ref() == Some(&hash)) {
        return None;
    }
    labels.insert(HASH_LABEL.to_owned(), hash);
    labels.insert(SKIP_MIRROR_LABEL.to_owned(), "true".to_owned());
    let name = Some(info.name.name.to_string());
    let owner_references = Some(vec![info.as_owner()]);
    let metadata = ObjectMeta { name, labels: Some(labels), owner_references, ..ObjectMeta::default() };
    Some(Write::Endpoints(Endpoints { metadata, subsets: Some(subsets) }.into()))
}
