//! Which port of a Service is scaled by, and what it speaks.

use super::{Invalid, PortRef, ScaledPort, ServiceRef};
use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use policy::world::Protocol;

/// The port that `wanted` means, unless the Service cannot be proxied.
pub(crate) fn scaled_port(wanted: &ServiceRef, service: &ServiceSpec) -> Result<ScaledPort, Invalid> {
    let name = &wanted.name;
    let bad_service = |reason, what| {
        Invalid::new(reason, "spec.service.name", format!("Service {name} is {what}; it needs a cluster IP"))
    };
    if service.type_.as_deref() == Some("ExternalName") {
        return Err(bad_service("ExternalNameService", "of type ExternalName"));
    }
    if service.cluster_ip.as_deref() == Some("None") {
        return Err(bad_service("HeadlessService", "headless"));
    }
    let bad_port = |problem| Invalid::new("InvalidPort", "spec.service.port", format!("Service {name} {problem}"));
    let ports: Vec<&ServicePort> =
        service.ports.iter().flatten().filter(|port| matches!(port.protocol.as_deref(), None | Some("TCP"))).collect();
    let numbers = || ports.iter().map(|port| port.port.to_string()).collect::<Vec<_>>().join(", ");
    let port = match (wanted.port.as_ref().map(PortRef::to_string), ports.as_slice()) {
        (_, []) => return Err(bad_port("has no TCP port".to_owned())),
        (None, [only]) => only,
        (None, _) => return Err(bad_port(format!("has several ports ({}); name one", numbers()))),
        (Some(text), all) => all
            .iter()
            .find(|port| port.name.as_ref() == Some(&text) || port.port.to_string() == text)
            .ok_or_else(|| bad_port(format!("has no TCP port {text:.64}, only {}", numbers())))?,
    };
    let declared = port.app_protocol.as_deref().unwrap_or_default();
    if is_encrypted(declared) {
        return Err(bad_port(format!("declares appProtocol {declared}; only clear-text HTTP can be counted")));
    }
    Ok(ScaledPort::from(*port))
}

impl From<&ServicePort> for ScaledPort {
    fn from(port: &ServicePort) -> ScaledPort {
        ScaledPort {
            name: port.name.clone().unwrap_or_default(),
            target_port: port.target_port.as_ref().map_or(PortRef::Number(port.port.into()), PortRef::from),
            app_protocol: port.app_protocol.clone(),
        }
    }
}

impl From<&IntOrString> for PortRef {
    fn from(port: &IntOrString) -> PortRef {
        match port {
            IntOrString::Int(number) => PortRef::Number((*number).into()),
            IntOrString::String(name) => PortRef::Name(name.clone()),
        }
    }
}

/// The protocol that `appProtocol` declares. `None` leaves it to detection.
pub(crate) fn protocol(port: &ScaledPort) -> Option<Protocol> {
    protocol_named(port.app_protocol.as_ref()?)
}

pub(crate) fn is_encrypted(app_protocol: &str) -> bool {
    matches!(app_protocol.to_ascii_lowercase().as_str(), "https" | "tls" | "grpcs" | "kubernetes.io/wss")
}

pub(crate) fn protocol_named(name: &str) -> Option<Protocol> {
    match name.to_ascii_lowercase().as_str() {
        "kubernetes.io/h2c" | "h2c" | "http2" | "grpc" => Some(Protocol::H2c),
        "kubernetes.io/ws" | "http" => Some(Protocol::Http1),
        _ => None,
    }
}
