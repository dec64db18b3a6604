//! The app's readiness probes, as the sidecar runs them.

use crate::names;
use crate::pod::{Container, PodSpec};
use crate::resource::spec::PortRef;
use k8s_openapi::api::core::v1::Probe;
use serde_json::{Value, json};

pub(super) fn containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    spec.containers.iter().chain(spec.init_containers.iter().flatten())
}

pub(super) fn port_number(container: &Container, port: &PortRef) -> Option<i64> {
    match port {
        PortRef::Number(number) => Some(*number),
        PortRef::Name(name) => {
            let port = container.ports.iter().flatten().find(|port| port.name.as_ref() == Some(name))?;
            Some(port.container_port.into())
        }
    }
}

/// The probes that decide the pod's readiness, or `None` if it also depends on
/// something that only the kubelet can check.
pub fn app_probes(spec: &PodSpec) -> Option<Vec<Value>> {
    if spec.readiness_gates.as_ref().is_some_and(|gates| !gates.is_empty()) {
        return None;
    }
    let mut probes = Vec::new();
    for container in containers(spec).filter(|container| container.name != names::SIDECAR) {
        let post_start = container.lifecycle.as_ref().is_some_and(|hooks| hooks.post_start.is_some());
        if post_start || container.startup_probe.is_some() {
            return None;
        }
        if let Some(probe) = &container.readiness_probe {
            probes.push(translate(container, probe)?);
        }
    }
    Some(probes)
}

/// Whether a container's readiness probe has a field from a newer Kubernetes, without which it would test something else.
pub(super) fn has_unknown_field(container: &Value) -> bool {
    let mut written = container["readinessProbe"].clone();
    // From 1.37, the API server may fill in this default.
    if written["httpGet"]["protocol"] == "HTTP1" {
        written["httpGet"]["protocol"] = Value::Null;
    }
    serde_json::from_value::<Probe>(written.clone()).is_ok_and(|known| has_more_keys(&written, &json!(known)))
}

fn has_more_keys(written: &Value, known: &Value) -> bool {
    match written.as_object() {
        Some(fields) => fields.iter().any(|(key, value)| has_more_keys(value, &known[key])),
        None => known.is_null() && !written.is_null(),
    }
}

/// Fills in the API's defaults, so that the result is the same before and after admission.
fn translate(container: &Container, probe: &Probe) -> Option<Value> {
    if probe.initial_delay_seconds > Some(0) || probe.success_threshold > Some(1) {
        return None;
    }
    let port =
        |port, host: &Option<String>| if host.is_none() { port_number(container, &PortRef::from(port)) } else { None };
    let (kind, check) = match (&probe.http_get, &probe.tcp_socket, &probe.grpc) {
        (Some(get), ..) => {
            let check = json!({
                "port": port(&get.port, &get.host)?,
                "path": get.path.as_deref().unwrap_or("/"),
                "scheme": get.scheme.as_deref().unwrap_or("HTTP"),
                "httpHeaders": get.http_headers,
            });
            ("httpGet", check)
        }
        (_, Some(tcp), _) => ("tcpSocket", json!({"port": port(&tcp.port, &tcp.host)?})),
        (.., Some(grpc)) => ("grpc", json!({"port": grpc.port, "service": grpc.service.as_deref().unwrap_or("")})),
        _ => return None,
    };
    // With a period the sidecar makes one attempt each time it is probed.
    Some(json!({kind: check, "periodSeconds": 1, "timeoutSeconds": probe.timeout_seconds.unwrap_or(1)}))
}

/// Adds a connect check of the app's port, unless a probe covers that port.
pub(super) fn with_port_check(mut probes: Vec<Value>, port: i64) -> Value {
    if !probes.iter().any(|probe| ["httpGet", "tcpSocket", "grpc"].iter().any(|kind| probe[kind]["port"] == port)) {
        probes.push(json!({"tcpSocket": {"port": port}, "periodSeconds": 1}));
    }
    probes.into()
}
