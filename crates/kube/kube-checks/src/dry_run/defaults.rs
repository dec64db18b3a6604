//! What the API server adds to a manifest, as far as the checks read it.

use serde_json::{Map, Value, json};

/// It stands for the address that a Service will get, and is from a range for documentation.
const CLUSTER_IP: &str = "192.0.2.1";

pub(super) fn fill_in(object: &mut Value) {
    let fill = match object["kind"].as_str() {
        Some("Service") => service,
        Some("NetworkPolicy") => network_policy,
        _ => return,
    };
    if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
        fill(spec);
    }
}

fn service(spec: &mut Map<String, Value>) {
    let is_external = spec.get("type").is_some_and(|kind| kind == "ExternalName");
    if !is_external && is_unset(spec, "clusterIP") {
        spec.insert("clusterIP".to_owned(), CLUSTER_IP.into());
    }
}

fn network_policy(spec: &mut Map<String, Value>) {
    if is_unset(spec, "policyTypes") {
        let types = if is_unset(spec, "egress") { json!(["Ingress"]) } else { json!(["Ingress", "Egress"]) };
        spec.insert("policyTypes".to_owned(), types);
    }
}

/// Charts often render an empty value for a field that is not set.
fn is_unset(spec: &Map<String, Value>, field: &str) -> bool {
    match spec.get(field) {
        None | Some(Value::Null) => true,
        Some(Value::String(text)) => text.is_empty(),
        Some(Value::Array(items)) => items.is_empty(),
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_api_server_would_add_is_added() {
        for (kind, spec, field, expected) in [
            ("Service", json!({}), "clusterIP", json!(CLUSTER_IP)),
            ("Service", json!({"type": "NodePort", "clusterIP": ""}), "clusterIP", json!(CLUSTER_IP)),
            ("Service", json!({"clusterIP": null}), "clusterIP", json!(CLUSTER_IP)),
            ("Service", json!({"clusterIP": "None"}), "clusterIP", json!("None")),
            ("Service", json!({"type": "ExternalName"}), "clusterIP", Value::Null),
            ("Service", json!("no object"), "clusterIP", Value::Null),
            ("NetworkPolicy", json!({"egress": []}), "policyTypes", json!(["Ingress"])),
            ("NetworkPolicy", json!({"egress": [{}]}), "policyTypes", json!(["Ingress", "Egress"])),
            ("NetworkPolicy", json!({"policyTypes": ["Egress"]}), "policyTypes", json!(["Egress"])),
        ] {
            let mut object = json!({"kind": kind, "spec": spec});
            fill_in(&mut object);
            assert_eq!(object["spec"][field], expected, "{object}");
        }
    }
}
