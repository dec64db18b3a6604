//! Stand-ins for the objects that routes refer to. Those need not be among the manifests, so their absence is no problem.

use super::{is_judged, items, kind_of, name_of, referred_name};
use kube_api::name::Name;
use kube_api::names::{self, MANAGER_LABEL, SERVICE_LABEL};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

pub(super) const GATEWAY_CLASS: &str = "zeroscale";

pub(super) fn objects(given: &[Value]) -> Vec<Value> {
    let judged: Vec<_> = given.iter().filter(|object| is_judged(object)).collect();
    let class =
        object("GatewayClass", &Name::new("", GATEWAY_CLASS), json!({"controllerName": names::GATEWAY_CONTROLLER}));
    let slices = given.iter().filter(|object| kind_of(object) == "ScaledService").map(our_slice).collect();
    [vec![class], services(&judged), gateways(&judged), namespaces(&judged), slices].concat()
}

fn object(kind: &str, name: &Name, spec: Value) -> Value {
    json!({"kind": kind, "metadata": {"namespace": *name.namespace, "name": *name.name}, "spec": spec})
}

/// Returns the backends' Services, with the ports that the routes name. Without them no backend would resolve, and so no
/// two routes would have the same one.
fn services(routes: &[&Value]) -> Vec<Value> {
    let mut ports = BTreeMap::<Name, Vec<Value>>::new();
    for route in routes {
        let rules = items(&route["spec"]["rules"]);
        let paths = rules.iter().flat_map(|rule| items(&rule["http"]["paths"]));
        let of_ingress =
            paths.map(|path| &path["backend"]["service"]).chain([&route["spec"]["defaultBackend"]["service"]]);
        let of_gateway_api = rules.iter().flat_map(|rule| items(&rule["backendRefs"]));
        for service in of_ingress.chain(of_gateway_api).filter(|service| service["name"].is_string()) {
            let port = &service["port"];
            let number = port.as_u64().or(port["number"].as_u64()).and_then(|number| u16::try_from(number).ok());
            let port = json!({"name": port["name"].as_str(), "port": number.unwrap_or(0)});
            ports.entry(referred_name(service, route)).or_default().push(port);
        }
    }
    ports.iter().map(|(name, ports)| object("Service", name, json!({"ports": ports}))).collect()
}

/// Returns the routes' parents, with an open listener for each section and port that a route names.
fn gateways(routes: &[&Value]) -> Vec<Value> {
    let mut listeners = BTreeMap::<Name, Vec<Value>>::new();
    for route in routes {
        for parent in items(&route["spec"]["parentRefs"]) {
            let listener = json!({
                "name": parent["sectionName"].as_str().unwrap_or("http"),
                "port": parent["port"].as_u64().unwrap_or(80),
                "protocol": "HTTP",
                "allowedRoutes": {"namespaces": {"from": "All"}},
            });
            let known = listeners.entry(referred_name(parent, route)).or_default();
            if !known.contains(&listener) {
                known.push(listener);
            }
        }
    }
    let spec = |listeners| json!({"gatewayClassName": GATEWAY_CLASS, "listeners": listeners});
    listeners.iter().map(|(name, listeners)| object("Gateway", name, spec(listeners))).collect()
}

/// Returns the routes' namespaces, with the labels by which their Gateways' listeners admit them.
fn namespaces(objects: &[&Value]) -> Vec<Value> {
    let gateways = objects.iter().filter(|object| kind_of(object) == "Gateway");
    let listeners_by_gateway =
        BTreeMap::from_iter(gateways.map(|gateway| (name_of(gateway), items(&gateway["spec"]["listeners"]))));
    let mut namespaces = BTreeMap::<_, Map<_, _>>::new();
    for route in objects {
        for parent in items(&route["spec"]["parentRefs"]) {
            let section = &parent["sectionName"];
            let listeners = listeners_by_gateway.get(&referred_name(parent, route)).copied().unwrap_or_default();
            for listener in listeners.iter().filter(|listener| section.is_null() || listener["name"] == *section) {
                let labels = namespaces.entry(name_of(route).namespace).or_default();
                labels.extend(matching_labels(&listener["allowedRoutes"]["namespaces"]["selector"]));
            }
        }
    }
    namespaces
        .iter()
        .map(|(name, labels)| json!({"kind": "Namespace", "metadata": {"name": **name, "labels": labels}}))
        .collect()
}

fn matching_labels(selector: &Value) -> Map<String, Value> {
    let mut labels = selector["matchLabels"].as_object().cloned().unwrap_or_default();
    for expression in items(&selector["matchExpressions"]) {
        if let (Some(key), Some("In" | "Exists")) = (expression["key"].as_str(), expression["operator"].as_str()) {
            labels.insert(key.to_owned(), expression["values"][0].as_str().unwrap_or_default().into());
        }
    }
    labels
}

/// Returns an EndpointSlice with our labels, which marks a ScaledService's Service as scaled.
fn our_slice(scaled: &Value) -> Value {
    let service = referred_name(&scaled["spec"]["service"], scaled);
    let mut slice = object("EndpointSlice", &service, Value::Null);
    slice["metadata"]["labels"] = json!({SERVICE_LABEL: *service.name, MANAGER_LABEL: names::MANAGER});
    slice
}
