//! Which ports of a Service wake the workload. No I/O.
//!
//! While a ScaledService names a Service that has no selector, each of its ports leads to the workload's ready pods
//! or wakes them. A port wakes them only if [`route_of`] finds a route for it. `slices` points every other port at
//! the pods, as Kubernetes would, and while a route is [`is_lost`] no pod is removed. Neither depends on whether the
//! spec is valid. `route` applies this to the bound Services, also during a handover, and `unbound` to the others.

use crate::inputs::Inputs;
use crate::objects::ServiceInfo;
use k8s_openapi::api::core::v1::ServicePort;
use kube_api::resource;
use kube_api::resource::status::{Route, ScaledPort};
use kube_watch::cluster::scaled::Scaled;

/// The Service's port that the activators serve by this route. It may have another name or number by now.
pub fn served_by<'a>(route: &Route, service: &'a ServiceInfo) -> Option<&'a ServicePort> {
    if *route.service != *service.name.name || !service.has_cluster_ip() {
        return None;
    }
    let port = resource::followed_port(&route.port, &service.spec)?;
    let is_encrypted = port.app_protocol.as_deref().is_some_and(resource::is_encrypted);
    (ScaledPort::from(port).target_port == route.port.target_port && !is_encrypted).then_some(port)
}

pub fn route_of<'a>(scaled: &'a Scaled, service: &ServiceInfo, port: &ServicePort) -> Option<&'a Route> {
    scaled.routes().find(|route| served_by(route, service) == Some(port))
}

/// Whether the route's Service exists, but the route serves none of its ports. Its requests are then not counted.
pub fn is_lost(inputs: &Inputs<'_>, route: &Route) -> bool {
    let mut services = inputs.services.bound.iter().map(|service| &*service.info);
    services.any(|service| *service.name.name == *route.service && served_by(route, service).is_none())
}
