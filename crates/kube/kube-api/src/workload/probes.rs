//! What the probes of a pod template say about the app.

use super::storage::elements;
use crate::names::SIDECAR;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Debug, Default, PartialEq)]
pub struct Probes {
    /// The ports that get an HTTP or gRPC probe in clear text.
    pub clear_ports: BTreeSet<i64>,
    /// The ports that get an HTTPS probe.
    pub(crate) tls_ports: BTreeSet<i64>,
    /// The least time from the start of a pod until it is ready, by its probes' `initialDelaySeconds`.
    pub delay: Duration,
    /// A container of the app has a readiness probe.
    pub(crate) has_readiness: bool,
}

impl Probes {
    /// `pod` is the template's spec.
    pub(crate) fn of(pod: &Value) -> Probes {
        let mut probes = Probes { delay: Duration::from_secs(delay_seconds(pod)), ..Probes::default() };
        for container in elements(&pod["initContainers"]).chain(elements(&pod["containers"])) {
            for kind in ["startupProbe", "readinessProbe", "livenessProbe"] {
                probes.add(container, &container[kind]);
            }
            probes.has_readiness |= container["name"] != SIDECAR && container["readinessProbe"].is_object();
        }
        probes
    }

    fn add(&mut self, container: &Value, probe: &Value) {
        let get = &probe["httpGet"];
        let is_for_this_pod = get["host"].as_str().is_none_or(|host| host.is_empty() || is_loopback(host));
        if is_for_this_pod {
            let ports = if get["scheme"] == "HTTPS" { &mut self.tls_ports } else { &mut self.clear_ports };
            ports.extend(port_number(container, &get["port"]));
        }
        self.clear_ports.extend(probe["grpc"]["port"].as_i64());
        let words = elements(&probe["exec"]["command"]).filter_map(Value::as_str);
        self.tls_ports.extend(words.flat_map(|word| word.split("https://").skip(1)).filter_map(own_port_in_url));
    }
}

fn port_number(container: &Value, port: &Value) -> Option<i64> {
    let Some(name) = port.as_str() else { return port.as_i64() };
    elements(&container["ports"]).find(|port| port["name"] == name)?["containerPort"].as_i64()
}

fn is_loopback(host: &str) -> bool {
    matches!(host, "localhost" | "127.0.0.1")
}

/// The port of a URL that leads to the pod itself. `rest` is what follows `https://` in a command.
fn own_port_in_url(rest: &str) -> Option<i64> {
    let authority = rest.split(|char: char| char.is_whitespace() || "/\"';".contains(char)).next()?;
    let (host, port) = authority.split_once(':').unwrap_or((authority, "443"));
    if is_loopback(host) { port.parse().ok() } else { None }
}

/// A container's delays count from its own start. That follows the startup probe of each init container before it.
fn delay_seconds(pod: &Value) -> u64 {
    let delay = |container: &Value, kind: &str| container[kind]["initialDelaySeconds"].as_u64().unwrap_or(0);
    let own_delay = |container: &Value| delay(container, "startupProbe").max(delay(container, "readinessProbe"));
    let mut started: u64 = 0;
    let mut ready = 0;
    for container in elements(&pod["initContainers"]) {
        ready = ready.max(started.saturating_add(own_delay(container)));
        started = started.saturating_add(delay(container, "startupProbe"));
    }
    elements(&pod["containers"]).map(|container| started.saturating_add(own_delay(container))).fold(ready, u64::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_kind_of_probe_shows_what_its_port_speaks() {
        let exec = |line: &str| json!({"exec": {"command": ["sh", "-c", line]}});
        for (probe, clear, tls) in [
            (json!({"httpGet": {"port": 80}}), Some(80), None),
            (json!({"grpc": {"port": 80}}), Some(80), None),
            (json!({"httpGet": {"port": "server", "scheme": "HTTPS"}}), None, Some(8080)),
            (json!({"httpGet": {"port": 80, "scheme": "HTTPS", "host": "other.example"}}), None, None),
            (json!({"tcpSocket": {"port": 80}}), None, None),
            (exec("curl -ks 'https://127.0.0.1:8200' || exit 1"), None, Some(8200)),
            (exec("wget -q https://localhost/health"), None, Some(443)),
            (exec("curl https://other.example:8200/"), None, None),
        ] {
            for kind in ["startupProbe", "readinessProbe", "livenessProbe"] {
                let app = json!({"ports": [{"name": "server", "containerPort": 8080}], kind: probe});
                let probes = Probes::of(&json!({"containers": [{}, app]}));
                let expected = (BTreeSet::from_iter(clear), BTreeSet::from_iter(tls));
                assert_eq!((probes.clear_ports, probes.tls_ports), expected, "{app}");
            }
        }
    }

    #[test]
    fn the_delay_is_that_of_the_container_which_is_ready_last() {
        let after = |seconds: i64| json!({"initialDelaySeconds": seconds});
        let app = json!({"startupProbe": after(10), "readinessProbe": after(30), "livenessProbe": after(900)});
        for (pod, seconds) in [
            (json!({"containers": [{}]}), 0),
            (json!({"containers": [app, {"readinessProbe": after(5)}]}), 30),
            (json!({"containers": [app], "initContainers": [{"startupProbe": after(20)}]}), 50),
            (json!({"containers": [app], "initContainers": [{"readinessProbe": after(40)}]}), 40),
        ] {
            assert_eq!(Probes::of(&pod).delay.as_secs(), seconds, "{pod}");
        }
    }
}
