//! Ports that lead to the workload but wake nothing, and what their owner can do about it.
//!
//! A warning advises `spec.additionalPorts` only for a port that would be accepted there.

use crate::checks::Warning;
use crate::context::Context;
use crate::objects::ServiceInfo;
use crate::{network, ports, protocols, refusals, routers};
use k8s_openapi::api::core::v1::ServicePort;
use kube_api::resource::condition::Reason;
use kube_api::resource::evidence::is_only_for_metrics;
use kube_api::resource::spec::{ADDITIONAL_PORTS_MAX, PortRef, ServiceRef};
use kube_api::resource::status::ScaledPort;
use kube_api::{resource, vendors};
use kube_watch::cluster::scaled::Scaled;

/// For the other ports of a Service that has been taken over.
pub(crate) fn of_bound(context: &Context, scaled: &Scaled, service: &ServiceInfo) -> Option<Warning> {
    let others = service.ports().filter(|port| ports::route_of(scaled, service, port).is_none());
    let numbers: Vec<_> = others.map(|port| port.port.to_string()).collect();
    if numbers.is_empty() || !may_sleep(scaled) {
        return None;
    }
    let keep_pod = "set `scaling: {minScale: 1}`";
    let remedy = match how_to_list(context, scaled, service) {
        Some(listing) => format!("{listing}, or else {keep_pod}"),
        None => format!("if they must always respond, {keep_pod}"),
    };
    let name = &service.name.name;
    Some((Reason::OtherPort, format!("Service {name} has ports that wake nothing ({}); {remedy}", numbers.join(", "))))
}

/// For a Service outside the binding that selects the pods too.
pub(crate) fn of_other(context: &Context, scaled: &Scaled, service: &ServiceInfo) -> Option<Warning> {
    let remedy = match how_to_list(context, scaled, service) {
        Some(listing) => listing,
        None if !may_sleep(scaled) => return None,
        None if service.has_cluster_ip() => "if it must always respond, set `scaling: {minScale: 1}`".to_owned(),
        None => "it is headless, so if others than these pods call it, set `scaling: {minScale: 1}`".to_owned(),
    };
    let problem = "also selects the pods, but wakes nothing and is not counted";
    Some((Reason::OtherService, format!("Service {} {problem}; {remedy}", service.name.name)))
}

fn may_sleep(scaled: &Scaled) -> bool {
    scaled.settings.revision.bounds.min_scale == 0
}

/// Returns `None` if none of the Service's ports can be added to `spec.additionalPorts`.
fn how_to_list(context: &Context, scaled: &Scaled, service: &ServiceInfo) -> Option<String> {
    let room = ADDITIONAL_PORTS_MAX.saturating_sub(scaled.spec.additional_ports.len());
    let likely = resource::likely_http(&service.spec, |port| protocols::evidence(context, scaled, service, port));
    // Scrapes of a listed port would keep the workload awake.
    let is_wanted =
        |port: &&ServicePort| ports::route_of(scaled, service, port).is_none() && !is_only_for_metrics(port);
    let others = likely.into_iter().map(|(port, _)| port).filter(is_wanted);
    let entry = |port: &ServicePort| format!("{{service: {}, port: {}}}", service.name.name, port.port);
    let entries: Vec<_> =
        others.filter(|port| is_acceptable(context, scaled, service, port)).take(room).map(entry).collect();
    let proviso = "leave out any that does not speak clear-text HTTP";
    (!entries.is_empty()).then(|| format!("add `additionalPorts: [{}]`, and {proviso}", entries.join(", ")))
}

/// Whether a further entry for this port would be accepted, and take no requests from other pods.
fn is_acceptable(context: &Context, scaled: &Scaled, service: &ServiceInfo, port: &ServicePort) -> bool {
    let wanted = ServiceRef { name: service.name.name.to_string(), port: Some(PortRef::Number(port.port.into())) };
    let (_, refusals) = refusals::check_service(context, scaled, &wanted, scaled.wanted_ports.len());
    let port = ScaledPort::from(port);
    if !refusals.is_empty() || !network::admits_further(context, scaled, &port.target_port) {
        return false;
    }
    if scaled.holds(service.key()) {
        return true;
    }
    let pods = context.pods_behind(service);
    let is_shared = pods.iter().any(|pod| pod.is_serving() && !scaled.owns(pod));
    let is_taken = context.cluster.holders(service.key()).next().is_some();
    let findings = routers::find(context, scaled, service, [&port].into_iter(), &pods);
    !is_shared && !is_taken && vendors::conflicts(&findings).is_empty()
}
