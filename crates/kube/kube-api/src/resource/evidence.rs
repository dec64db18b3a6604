//! What the manifests say about the protocol of a Service's port.

use super::spec::PortRef;
use super::status::ScaledPort;
use crate::workload::{WorkloadInfo, target_number};
use k8s_openapi::api::core::v1::ServicePort;

/// Words in port names and `appProtocol` that stand for HTTP.
const HTTP: &str = "http http1 http2 h2c grpc ws websocket web ui api rest metrics prometheus exporter";
/// Words in port names that stand for TLS, whatever else the name says.
const TLS: &str = "https tls ssl mtls grpcs wss websecure";
/// Words in port names that stand for another protocol.
const OTHER: &str = "redis valkey sentinel mysql mariadb postgres postgresql pg mongo mongodb memcache memcached \
    amqp amqps mqtt mqtts kafka nats cql cassandra zookeeper ldap ldaps smtp smtps imap imaps ssh sftp ftp dns thrift";
/// Registered ports of TLS and of such protocols.
const OTHER_NUMBERS: [i32; 21] = [
    21, 22, 25, 53, 389, 443, 587, 636, 1433, 1883, 2181, 3306, 4222, 5432, 5672, 6379, 8443, 9042, 11211, 26379, 27017,
];
/// The words that may stand beside `metrics` in the name of a port that only scrapers call.
const BESIDE_METRICS: &str = "metrics http https tcp prometheus prom exporter jmx port";
/// Words in the names of ports and Services that the app's users do not call.
const OF_OPERATORS: &str = "metric metrics prom prometheus monitor monitoring telemetry stats health healthz exporter";

/// How the owner overrules a port's name or number.
pub const DECLARE_HTTP: &str = "give the Service's port `appProtocol: http`, or `appProtocol: grpc` for gRPC";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The port speaks clear-text HTTP.
    Http,
    /// Nothing shows what it speaks.
    None,
    /// Only the word `tcp` in this name speaks against HTTP. Charts also use it to keep a mesh from parsing requests.
    NamedTcp(String),
    /// It seems to speak TLS or another protocol. `remedy` is for an owner who knows better.
    Other { cause: String, remedy: &'static str },
}

impl Evidence {
    /// An HTTPS probe decides, else `appProtocol`, else the port's names, else its numbers.
    pub fn of(port: &ServicePort, workload: Option<&WorkloadInfo>) -> Evidence {
        let target = ScaledPort::from(port).target_port;
        let number = target_number(workload, &target);
        let probed = workload.map(|workload| &workload.probes).zip(number);
        let has_clear_probe = probed.is_some_and(|(probes, number)| probes.clear_ports.contains(&number));
        // A chart's switch for TLS changes the probes, but often leaves `appProtocol: http` as it is.
        if !has_clear_probe && probed.is_some_and(|(probes, number)| probes.tls_ports.contains(&number)) {
            return Evidence::Other { cause: "gets an HTTPS probe".to_owned(), remedy: "probe it with `scheme: HTTP`" };
        }
        if let Some(declared) = port.app_protocol.as_deref().filter(|declared| !declared.is_empty()) {
            let name = declared.rsplit('/').next().unwrap_or_default();
            let is_http = has(name, HTTP) && !has(name, TLS);
            return if is_http { Evidence::Http } else { other(format!("declares appProtocol {declared}")) };
        }
        if let Some(name) = workload.zip(number).and_then(|(workload, number)| tls_name_in_template(workload, number)) {
            return other(format!("leads to the container port {name}"));
        }
        match by_names(port, &target) {
            decided @ (Evidence::Http | Evidence::Other { .. }) => decided,
            _ if let Some(number) = usual_number(port, &target) => {
                other(format!("uses {number}, the usual port of TLS or another protocol"))
            }
            _ if has_clear_probe => Evidence::Http,
            undecided => undecided,
        }
    }
}

fn other(cause: String) -> Evidence {
    Evidence::Other { cause, remedy: DECLARE_HTTP }
}

/// The target's name comes first. It is the app's own, and a load balancer may end TLS in front of a port named https.
fn by_names(port: &ServicePort, target: &PortRef) -> Evidence {
    let target_name = match target {
        PortRef::Name(name) => Some(name),
        PortRef::Number(_) => None,
    };
    let mut named_tcp = None;
    for name in target_name.into_iter().chain(&port.name) {
        if has(name, TLS) || (has(name, OTHER) && !has(name, HTTP)) {
            return other(format!("is named {name}"));
        } else if has(name, HTTP) {
            return Evidence::Http;
        } else if has(name, "tcp") {
            named_tcp.get_or_insert_with(|| Evidence::NamedTcp(name.clone()));
        }
    }
    named_tcp.unwrap_or(Evidence::None)
}

/// The template's name for the app's port, if all its names stand for TLS.
fn tls_name_in_template(workload: &WorkloadInfo, number: i64) -> Option<&String> {
    let mut names = workload.ports.iter().filter(|(_, own)| **own == number).map(|(name, _)| name);
    if names.clone().all(|name| has(name, TLS)) { names.next() } else { None }
}

fn usual_number(port: &ServicePort, target: &PortRef) -> Option<i32> {
    let is_used = |usual: &i32| *usual == port.port || *target == PortRef::Number((*usual).into());
    OTHER_NUMBERS.into_iter().find(is_used)
}

pub(super) fn is_for_metrics(port: &ServicePort) -> bool {
    let name = port.name.as_deref().unwrap_or_default();
    has(name, "metrics") && words(name).all(|word| is_among(word, BESIDE_METRICS))
}

/// Loki and Tempo serve their API on `http-metrics` too.
pub(super) fn is_only_for_metrics(port: &ServicePort) -> bool {
    is_for_metrics(port) && !is_named_http(port)
}

/// Whether only scrapers and health checks seem to call this port of the Service. `is_main` says whether it leads to the
/// app's main port.
pub fn is_for_operators(service: &str, port: &ServicePort, is_main: bool) -> bool {
    let is_by_service = service.rsplit_once('-').is_some_and(|(_, last)| is_among(last, OF_OPERATORS));
    let is_by_port = port.name.as_ref().is_some_and(|name| has(name, OF_OPERATORS));
    is_by_service || (is_by_port && !(is_main && is_named_http(port)))
}

pub(super) fn is_named_http(port: &ServicePort) -> bool {
    port.name.as_ref().is_some_and(|name| has(name, "http web"))
}

pub(super) fn is_named_tls(port: &ServicePort) -> bool {
    port.name.as_ref().is_some_and(|name| has(name, TLS))
}

/// Whether one of the words of `text` is in `list`.
fn has(text: &str, list: &str) -> bool {
    words(text).any(|word| is_among(word, list))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|char: char| !char.is_ascii_alphanumeric())
}

fn is_among(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|known| known.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::Entry;
    use crate::name::Name;
    use serde_json::{Value, from_value, json};

    fn judge(port: &Value, container: Value) -> &'static str {
        let workload = json!({"metadata": {}, "spec": {"template": {"spec": {"containers": [container]}}}});
        let workload = WorkloadInfo::new(Name::new("shop", "web"), from_value(workload).unwrap(), None);
        match Evidence::of(&from_value(port.clone()).unwrap(), Some(&workload)) {
            Evidence::Http => "http",
            Evidence::None => "none",
            Evidence::NamedTcp(_) => "tcp",
            Evidence::Other { .. } => "other",
        }
    }

    #[test]
    fn the_declaration_decides_then_the_names_then_the_numbers() {
        for (port, expected) in [
            (json!({"port": 80}), "none"),
            (json!({"port": 6379, "name": "redis", "appProtocol": "HTTP"}), "http"),
            (json!({"port": 80, "appProtocol": "kubernetes.io/h2c"}), "http"),
            (json!({"port": 80, "appProtocol": "grpc-web"}), "http"),
            (json!({"port": 9121, "name": "redis-metrics"}), "http"),
            (json!({"port": 443, "name": "https", "targetPort": "http"}), "http"),
            (json!({"port": 443, "name": "http", "targetPort": 8080}), "http"),
            (json!({"port": 80, "name": "http", "appProtocol": "tcp"}), "other"),
            (json!({"port": 80, "appProtocol": "api.example.com/custom"}), "other"),
            (json!({"port": 80, "name": "https-metrics"}), "other"),
            (json!({"port": 80, "name": "tcp-postgresql"}), "other"),
            (json!({"port": 80, "name": "http", "targetPort": "https"}), "other"),
            (json!({"port": 80, "name": "main", "targetPort": 5432}), "other"),
            (json!({"port": 443}), "other"),
            (json!({"port": 80, "name": "tcp-service"}), "tcp"),
            (json!({"port": 80, "name": "redis", "targetPort": "tcp"}), "other"),
            (json!({"port": 2181, "name": "tcp-client"}), "other"),
        ] {
            assert_eq!(judge(&port, json!({})), expected, "{port}");
        }
    }

    #[test]
    fn the_template_speaks_for_the_port_that_the_service_leads_to() {
        let get = |port: i64, scheme: &str| json!({"httpGet": {"port": port, "scheme": scheme}});
        let named = |name: &str| json!({"name": name, "containerPort": 8080});
        let server = json!({"port": 80, "name": "server", "targetPort": 8080});
        for (port, container, expected) in [
            (&server, json!({"livenessProbe": get(8080, "HTTPS")}), "other"),
            (&server, json!({"livenessProbe": get(8081, "HTTPS")}), "none"),
            (&server, json!({"livenessProbe": get(8080, "HTTPS"), "readinessProbe": get(8080, "HTTP")}), "http"),
            (&server, json!({"ports": [named("https")]}), "other"),
            (&server, json!({"ports": [named("https"), named("http")]}), "none"),
            (&json!({"port": 8080, "appProtocol": "http"}), json!({"startupProbe": get(8080, "HTTPS")}), "other"),
            (
                &json!({"port": 80, "targetPort": "a"}),
                json!({"ports": [named("a")], "startupProbe": get(8080, "HTTPS")}),
                "other",
            ),
            (&json!({"port": 8080, "name": "tcp"}), json!({"readinessProbe": get(8080, "HTTP")}), "http"),
            (&json!({"port": 8080, "name": "https"}), json!({"readinessProbe": get(8080, "HTTP")}), "other"),
        ] {
            assert_eq!(judge(port, container.clone()), expected, "{port} {container}");
        }
    }
}
