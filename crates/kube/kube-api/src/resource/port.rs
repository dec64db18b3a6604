//! Which port of a Service is scaled by.

use super::Invalid;
use super::condition::Reason;
use super::evidence::{self, Evidence};
use super::spec::{ADDITIONAL_PORTS_MAX, PortRef, ServiceRef};
use super::status::ScaledPort;
use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use model::service::Protocol;

const NO_HTTP_PORT: &str =
    "none seems to speak clear-text HTTP, so leave out spec.service, and scale it by triggers or as a dependency";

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
///
/// `remedy` says how to choose among several ports.
pub fn scaled_port(
    wanted: &ServiceRef,
    service: &ServiceSpec,
    bound: Option<&ScaledPort>,
    remedy: impl FnOnce() -> String,
) -> Result<ScaledPort, Invalid> {
    let name = &wanted.name;
    let bad_service = |reason, what| {
        Invalid::new(reason, "spec.service.name", format!("Service {name} is {what}; name one that has a cluster IP"))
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
            .or_else(|| beside_metrics(&ports))
            .ok_or_else(|| bad_port(format!("has several ports ({}); {}", numbers(), remedy())))?,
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

/// The only port that is not for metrics. Any other choice would leave callers on a port that wakes nothing.
fn beside_metrics<'a>(ports: &[&'a ServicePort]) -> Option<&'a ServicePort> {
    let (metrics, others): (Vec<_>, Vec<_>) = ports.iter().copied().partition(|port| evidence::is_for_metrics(port));
    let [port] = others[..] else { return None };
    let may_be_main = metrics.iter().any(|port| !evidence::is_only_for_metrics(port));
    (evidence::is_named_http(port) || !may_be_main).then_some(port)
}

/// The lines for a spec that must choose among the ports of its main Service. `judge` says what each speaks.
pub fn how_to_choose(name: &str, service: &ServiceSpec, judge: impl Fn(&ServicePort) -> Evidence) -> String {
    let ports = likely_http(service, judge);
    let Some(((main, evidence), others)) = ports.split_first() else { return NO_HTTP_PORT.to_owned() };
    let line = format!("set `service: {{name: {name}, port: {}}}`{}", main.port, proviso(evidence));
    // A port that may speak another protocol keeps working for as long as it is not listed.
    let others =
        others.iter().filter(|(port, evidence)| *evidence == Evidence::Http && !evidence::is_for_metrics(port));
    let entries: Vec<_> =
        others.take(ADDITIONAL_PORTS_MAX).map(|(port, _)| format!("{{port: {}}}", port.port)).collect();
    if entries.is_empty() {
        return line;
    }
    format!("{line}, and `additionalPorts: [{}]` so that the other HTTP callers wake it too", entries.join(", "))
}

/// Like [`how_to_choose`], for an entry of `additionalPorts`.
pub fn how_to_choose_entry(name: &str, service: &ServiceSpec, judge: impl Fn(&ServicePort) -> Evidence) -> String {
    match likely_http(service, judge).first() {
        Some((port, evidence)) => format!("write `{{service: {name}, port: {}}}`{}", port.port, proviso(evidence)),
        None => "none seems to speak clear-text HTTP, so remove the entry".to_owned(),
    }
}

/// The ports that a remedy may name, the most likely main port first.
fn likely_http(service: &ServiceSpec, judge: impl Fn(&ServicePort) -> Evidence) -> Vec<(&ServicePort, Evidence)> {
    let mut ports: Vec<_> = tcp_ports(service).map(|port| (port, judge(port))).collect();
    // A port named https may lead to an app that speaks both, whose TLS callers would then fail.
    ports.retain(|(port, evidence)| !matches!(evidence, Evidence::Other { .. }) && !evidence::is_named_tls(port));
    ports.sort_by_key(|(port, evidence)| {
        let is_plain_http = port.name.as_deref() == Some("http");
        (
            evidence::is_only_for_metrics(port),
            *evidence != Evidence::Http,
            !is_plain_http,
            !evidence::is_named_http(port),
        )
    });
    ports
}

fn proviso(evidence: &Evidence) -> &'static str {
    if *evidence == Evidence::Http { "" } else { " if that port speaks clear-text HTTP" }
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
    use serde_json::{Value, from_value, json};

    /// `ports` are `NAME:NUMBER`, with spaces between them.
    fn choose(ports: &str, wanted: Value) -> Result<i64, String> {
        let port = |text: &str| {
            let (name, number) = text.split_once(':').unwrap();
            json!({"name": name, "port": number.parse::<i32>().unwrap()})
        };
        let service = from_value(json!({"ports": Vec::from_iter(ports.split(' ').map(port))})).unwrap();
        let remedy = || how_to_choose("web", &service, |port| Evidence::of(port, None));
        let wanted = from_value(json!({"name": "web", "port": wanted})).unwrap();
        let chosen = scaled_port(&wanted, &service, None, remedy).map_err(|invalid| invalid.problem)?;
        Ok(chosen.number.unwrap())
    }

    #[test]
    fn a_port_is_chosen_only_beside_ports_for_metrics() {
        for (ports, expected) in [
            ("metrics:9090 http:80", Some(80)),
            ("main:80 metrics:9090 jmx-metrics:5556", Some(80)),
            ("grpc:9000 metrics:9090", Some(9000)),
            ("http:80 http-metrics:9090", Some(80)),
            ("http-metrics:3100 grpc:9095", None),
            ("http:80 otlp-metrics:4318", None),
            ("prometheus:9090 reloader:8080", None),
            ("http:80 https:443 metrics:9090", None),
            ("metrics:9090 tcp-metrics:9091", None),
        ] {
            assert_eq!(choose(ports, Value::Null).ok(), expected, "{ports}");
        }
        assert_eq!(choose("metrics:9090 http:80", json!("metrics")), Ok(9090));
    }

    #[test]
    fn the_lines_to_paste_name_only_ports_that_may_speak_http() {
        for (ports, expected) in [
            ("https:443 http:80", "set `service: {name: web, port: 80}`"),
            ("p2p:6335 main:6333", "set `service: {name: web, port: 6335}` if that port speaks clear-text HTTP"),
            ("redis:6379 https:443", NO_HTTP_PORT),
            (
                "grpc:9095 http-metrics:3100 p2p:7946 metrics:9090",
                "set `service: {name: web, port: 3100}`, and `additionalPorts: [{port: 9095}]` so that the other HTTP \
                 callers wake it too",
            ),
        ] {
            let refusal = choose(ports, Value::Null).unwrap_err();
            assert_eq!(refusal.split_once("; ").unwrap().1, expected);
        }
    }
}
