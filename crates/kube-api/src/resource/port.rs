//! Which port of a Service is scaled by, and what it speaks.

use super::Invalid;
use super::condition::Reason;
use super::spec::{PortRef, ServiceRef};
use super::status::ScaledPort;
use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use model::world::Protocol;

/// Words in port names and `appProtocol` that stand for HTTP.
const HTTP: &str = "http http1 http2 h2c grpc ws websocket web ui api rest metrics prometheus exporter";
/// Words in port names that stand for TLS, whatever else the name says.
const TLS: &str = "https tls ssl mtls grpcs wss websecure";
/// Words in port names that stand for another protocol.
const OTHER: &str = "tcp redis valkey sentinel mysql mariadb postgres postgresql pg mongo mongodb memcache memcached \
    amqp amqps mqtt mqtts kafka nats cql cassandra zookeeper ldap ldaps smtp smtps imap imaps ssh sftp ftp dns thrift";
/// Registered ports of TLS and of such protocols.
const OTHER_NUMBERS: [i32; 21] = [
    21, 22, 25, 53, 389, 443, 587, 636, 1433, 1883, 2181, 3306, 4222, 5432, 5672, 6379, 8443, 9042, 11211, 26379, 27017,
];

/// Why the port seems not to speak clear-text HTTP. `appProtocol` decides, else its name, else its numbers.
pub fn other_protocol(port: &ServicePort) -> Option<String> {
    let has = |text: &str, list: &str| {
        let mut words = text.split(|char: char| !char.is_ascii_alphanumeric());
        words.any(|word| list.split_whitespace().any(|known| known.eq_ignore_ascii_case(word)))
    };
    if let Some(declared) = port.app_protocol.as_deref().filter(|declared| !declared.is_empty()) {
        let name = declared.rsplit('/').next().unwrap_or_default();
        return (has(name, TLS) || !has(name, HTTP)).then(|| format!("declares appProtocol {declared}"));
    }
    let (target_name, target_number) = match &port.target_port {
        Some(IntOrString::String(name)) => (Some(name), None),
        Some(IntOrString::Int(number)) => (None, Some(*number)),
        None => (None, None),
    };
    // The target's name is the app's own: a load balancer may end TLS in front of a port named https.
    for name in target_name.into_iter().chain(&port.name) {
        if has(name, TLS) || (has(name, OTHER) && !has(name, HTTP)) {
            return Some(format!("is named {name}"));
        } else if has(name, HTTP) {
            return None;
        }
    }
    let number = target_number.into_iter().chain([port.port]).find(|number| OTHER_NUMBERS.contains(number))?;
    Some(format!("uses {number}, the usual port of TLS or another protocol"))
}

fn tcp_ports(service: &ServiceSpec) -> impl DoubleEndedIterator<Item = &ServicePort> {
    service.ports.iter().flatten().filter(|port| matches!(port.protocol.as_deref(), None | Some("TCP")))
}

/// What has become of a bound port: the one that has kept most of its name, its number and its target.
pub fn followed_port<'a>(bound: &ScaledPort, service: &'a ServiceSpec) -> Option<&'a ServicePort> {
    let likeness = |port: &&ServicePort| {
        let port = ScaledPort::from(*port);
        // Callers use the number, so it decides a tie.
        let kept = [port.number == bound.number, port.name == bound.name, port.target_port == bound.target_port];
        (kept.iter().filter(|is_kept| **is_kept).count(), kept)
    };
    // Of equal ports, the first wins.
    tcp_ports(service).rev().max_by_key(likeness).filter(|port| likeness(port).0 > 0)
}

/// The port that `wanted` means, unless the Service cannot be proxied. `bound` is the one that it has meant so far.
pub fn scaled_port(
    wanted: &ServiceRef,
    service: &ServiceSpec,
    bound: Option<&ScaledPort>,
) -> Result<ScaledPort, Invalid> {
    let name = &wanted.name;
    let bad_service = |reason, what| {
        Invalid::new(reason, "spec.service.name", format!("Service {name} is {what}; it needs a cluster IP"))
    };
    if service.type_.as_deref() == Some("ExternalName") {
        return Err(bad_service(Reason::ExternalNameService, "of type ExternalName"));
    }
    if service.cluster_ip.as_deref() == Some("None") {
        return Err(bad_service(Reason::HeadlessService, "headless"));
    }
    let bad_port =
        |problem| Invalid::new(Reason::InvalidPort, "spec.service.port", format!("Service {name} {problem}"));
    let ports: Vec<&ServicePort> = tcp_ports(service).collect();
    let numbers = || ports.iter().map(|port| port.port.to_string()).collect::<Vec<_>>().join(", ");
    let port = match (wanted.port.as_ref().map(PortRef::to_string), ports.as_slice()) {
        (_, []) => return Err(bad_port("has no TCP port".to_owned())),
        (None, [only]) => *only,
        (None, _) => bound
            .and_then(|bound| followed_port(bound, service))
            .ok_or_else(|| bad_port(format!("has several ports ({}); name one", numbers())))?,
        (Some(text), all) => *all
            .iter()
            .find(|port| port.name.as_ref() == Some(&text) || port.port.to_string() == text)
            .ok_or_else(|| bad_port(format!("has no TCP port {text:.64}, only {}", numbers())))?,
    };
    let declared = port.app_protocol.as_deref().unwrap_or_default();
    if is_encrypted(declared) {
        return Err(bad_port(format!("declares appProtocol {declared}; only clear-text HTTP can be counted")));
    }
    Ok(ScaledPort::from(port))
}

impl From<&ServicePort> for ScaledPort {
    fn from(port: &ServicePort) -> ScaledPort {
        ScaledPort {
            name: port.name.clone().unwrap_or_default(),
            number: Some(port.port.into()),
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
pub fn protocol(port: &ScaledPort) -> Option<Protocol> {
    protocol_named(port.app_protocol.as_ref()?)
}

pub fn is_encrypted(app_protocol: &str) -> bool {
    matches!(app_protocol.to_ascii_lowercase().as_str(), "https" | "tls" | "grpcs" | "kubernetes.io/wss")
}

pub fn protocol_named(name: &str) -> Option<Protocol> {
    match name.to_ascii_lowercase().as_str() {
        "kubernetes.io/h2c" | "h2c" | "http2" | "grpc" => Some(Protocol::H2c),
        "kubernetes.io/ws" | "http" => Some(Protocol::Http1),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn the_declaration_decides_then_the_names_then_the_numbers() {
        for (port, is_http) in [
            (json!({"port": 80}), true),
            (json!({"port": 6379, "name": "redis", "appProtocol": "HTTP"}), true),
            (json!({"port": 80, "appProtocol": "kubernetes.io/h2c"}), true),
            (json!({"port": 80, "appProtocol": "grpc-web"}), true),
            (json!({"port": 9121, "name": "redis-metrics"}), true),
            (json!({"port": 443, "name": "https", "targetPort": "http"}), true),
            (json!({"port": 443, "name": "http", "targetPort": 8080}), true),
            (json!({"port": 80, "name": "http", "appProtocol": "tcp"}), false),
            (json!({"port": 80, "appProtocol": "api.example.com/custom"}), false),
            (json!({"port": 80, "name": "https-metrics"}), false),
            (json!({"port": 80, "name": "tcp-postgresql"}), false),
            (json!({"port": 80, "name": "http", "targetPort": "https"}), false),
            (json!({"port": 80, "name": "main", "targetPort": 5432}), false),
            (json!({"port": 443}), false),
        ] {
            assert_eq!(other_protocol(&from_value(port.clone()).unwrap()).is_none(), is_http, "{port}");
        }
    }
}
