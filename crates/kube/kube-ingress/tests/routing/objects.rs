//! Objects as an API server sends them. kube-watch's tests include this file too.

use kube_api::cache::{Cache, Entry};
use kube_api::name::Name;
use kube_ingress::gateway::service_name;
use kube_ingress::id::Kind;
use kube_ingress::sources::Sources;
use serde_json::{Value, json};

pub(crate) const GATEWAY_PORT: u16 = 10_000;

pub(crate) fn name(text: &str) -> Name {
    let (namespace, name) = text.split_once('/').unwrap();
    Name::new(namespace, name)
}

/// Stores the object as a watch would, or with `null` deletes it.
pub(crate) fn store(all: &Sources, kind: Kind, path: &str, object: Value) {
    fn set<T: Entry>(all: &Sources, cache: &Cache<T>, (kind, name, object): (Kind, Name, Value)) {
        let object: Option<T::Object> = serde_json::from_value(object).unwrap();
        let entry = object.map(|object| T::new(name.clone(), object, cache.get(&name).as_deref()));
        cache.set(&name, entry, |name, entry| all.changed(kind, name, entry));
    }
    let change = (kind, name(path), object);
    match kind {
        Kind::GatewayClass => set(all, &all.classes, change),
        Kind::Gateway => set(all, &all.gateways, change),
        Kind::HttpRoute => set(all, &all.http_routes, change),
        Kind::GrpcRoute => set(all, &all.grpc_routes, change),
        Kind::Ingress => set(all, &all.ingresses, change),
        Kind::KnativeIngress => set(all, &all.knative, change),
        Kind::ReferenceGrant => set(all, &all.grants, change),
        Kind::Namespace => set(all, &all.namespaces, change),
        Kind::Secret => set(all, &all.secrets, change),
        Kind::Service => set(all, &all.services, change),
        Kind::EndpointSlice => set(all, &all.slices, change),
    }
}

pub(crate) fn gateway(listener: Value) -> Value {
    let mut base = json!({"name": "http", "port": 80, "protocol": "HTTP"});
    json_patch::merge(&mut base, &listener);
    json!({"spec": {"gatewayClassName": "ours", "listeners": [base]}})
}

pub(crate) fn route(rules: Value) -> Value {
    json!({"spec": {"parentRefs": [{"namespace": "shop", "name": "edge"}], "rules": rules}})
}

pub(crate) fn to_web() -> Value {
    route(json!([{"backendRefs": [{"name": "web", "port": 80}]}]))
}

pub(crate) fn slice(manager: &str, ip: &str) -> Value {
    let labels = json!({"kubernetes.io/service-name": "web", "endpointslice.kubernetes.io/managed-by": manager});
    json!({"metadata": {"labels": labels}, "ports": [{"port": 8080}], "endpoints": [{"addresses": [ip]}]})
}

/// A Gateway, a Service and a route between them. The route comes first, so it has to wait for the others.
pub(crate) fn shop_objects() -> [(Kind, String, Value); 5] {
    let service = json!({"spec": {"ports": [{"port": 80, "targetPort": GATEWAY_PORT}]}});
    [
        (Kind::HttpRoute, "shop/web".into(), to_web()),
        (Kind::Gateway, "shop/edge".into(), gateway(json!({}))),
        (Kind::GatewayClass, "/ours".into(), json!({"spec": {"controllerName": "zeroscale.dev/gateway"}})),
        (Kind::Service, format!("/{}", service_name(&name("shop/edge"))), service.clone()),
        (Kind::Service, "shop/web".into(), service),
    ]
}
