//! The selectorless Service and single endpoint through which a bucket's owner publishes its
//! address.

use serde_json::{Value, json};
use std::net::IpAddr;

/// Port of the stat server.
pub const PORT: u16 = 8080;

/// The bucket's Service. The caller ignores an AlreadyExists error.
pub fn service(bucket: &str, namespace: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": { "name": bucket, "namespace": namespace },
        "spec": { "ports": [{ "name": "http", "protocol": "TCP", "port": PORT, "targetPort": PORT }] },
    })
}

/// The Service's EndpointSlice, which points to the bucket's owner.
pub fn endpoint_slice(bucket: &str, namespace: &str, owner: IpAddr) -> Value {
    json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": bucket,
            "namespace": namespace,
            "labels": { "kubernetes.io/service-name": bucket },
        },
        "addressType": if owner.is_ipv4() { "IPv4" } else { "IPv6" },
        "endpoints": [{
            "addresses": [owner.to_string()],
            "conditions": { "ready": true, "serving": true, "terminating": false },
        }],
        "ports": [{ "name": "http", "protocol": "TCP", "port": PORT }],
    })
}

/// The equivalent Endpoints, for Knative releases whose autoscaler does not use EndpointSlices.
pub fn endpoints(bucket: &str, namespace: &str, owner: IpAddr) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": { "name": bucket, "namespace": namespace },
        "subsets": [{
            "addresses": [{ "ip": owner.to_string() }],
            "ports": [{ "name": "http", "protocol": "TCP", "port": PORT }],
        }],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slice_has_the_family_of_the_owner() {
        assert_eq!(endpoint_slice("b", "ns", "fd00::1".parse().unwrap())["addressType"], "IPv6");
    }
}
