//! Ways into the workload whose requests are not counted and wake nothing. They keep it awake.
//!
//! `spec.additionalPorts` is advised only for ports that would be accepted there.

use crate::context::Context;
use crate::objects::ServiceInfo;
use crate::{network, ports, refusals, routers};
use k8s_openapi::api::core::v1::ServicePort;
use kube_api::resource::evidence::is_for_operators;
use kube_api::resource::spec::{ADDITIONAL_PORTS_MAX, PortRef, ServiceRef};
use kube_api::resource::status::ScaledPort;
use kube_api::vendors;
use kube_api::workload::{WorkloadInfo, target_number};
use kube_watch::cluster::scaled::Scaled;

pub struct OtherWays {
    /// Names them.
    pub(crate) list: String,
    /// One is a Service that has not been taken over.
    pub(crate) has_other_service: bool,
    /// The `additionalPorts` that would count them all, if there is such a list.
    pub(crate) line: Option<String>,
}

/// `services` are all that select the pods.
pub(crate) fn find<'a>(
    context: &Context,
    scaled: &Scaled,
    services: impl Iterator<Item = &'a ServiceInfo>,
    workload: Option<&WorkloadInfo>,
) -> Option<OtherWays> {
    let number = |target: &PortRef| target_number(workload, target).map_or_else(|| target.clone(), PortRef::Number);
    let main = number(&scaled.route()?.port.target_port);
    let mut ways = Vec::new();
    for service in services.filter(|service| service.has_cluster_ip()) {
        for port in service.ports().filter(|port| ports::route_of(scaled, service, port).is_none()) {
            let is_main = number(&ScaledPort::from(port).target_port) == main;
            if !is_for_operators(&service.name.name, port, is_main) {
                ways.push((service, port));
            }
        }
    }
    ways.sort_by_key(|(service, port)| (&service.name, port.port));
    let host_port = workload.and_then(|workload| workload.host_port);
    let names = ways.iter().map(|(service, port)| format!("port {} of Service {}", port.port, service.name.name));
    let names = Vec::from_iter(names.chain(host_port.map(|port| format!("the host port {port}"))));
    (!names.is_empty()).then(|| OtherWays {
        list: names.join(", "),
        has_other_service: ways.iter().any(|(service, _)| !scaled.holds(service.key())),
        line: line(context, scaled, &ways).filter(|_| host_port.is_none()),
    })
}

fn line(context: &Context, scaled: &Scaled, ways: &[(&ServiceInfo, &ServicePort)]) -> Option<String> {
    let fits = scaled.spec.additional_ports.len() + ways.len() <= ADDITIONAL_PORTS_MAX;
    if !fits || !ways.iter().all(|(service, port)| is_acceptable(context, scaled, service, port)) {
        return None;
    }
    let listed = scaled.wanted_ports.iter().skip(1).map(|ServiceRef { name, port }| match port {
        Some(port) => format!("{{service: {name}, port: {port}}}"),
        None => format!("{{service: {name}}}"),
    });
    let new = ways.iter().map(|(service, port)| format!("{{service: {}, port: {}}}", service.name.name, port.port));
    Some(format!("`additionalPorts: [{}]`", Vec::from_iter(listed.chain(new)).join(", ")))
}

/// Whether a further entry for this port would be accepted.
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
    let is_taken = context.cluster.holders(service.key()).next().is_some();
    let findings = routers::find(context, scaled, service, [&port].into_iter(), &pods);
    !is_taken && vendors::conflicts(&findings).is_empty()
}
