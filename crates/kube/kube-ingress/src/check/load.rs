//! Puts manifests into the caches that the watches would fill. Every Ingress and Gateway is given our class.

use super::report::Findings;
use super::{assumed, is_ingress, is_judged, kind_of, name_of};
use crate::Options;
use crate::id::Kind;
use crate::sources::Sources;
use crate::table::Table;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::networking::v1::Ingress;
use kube::ResourceExt;
use kube_api::cache::{Cache, Entry};
use kube_api::name::Name;
use kube_api::names::{self, CLASS_ANNOTATION};
use serde::de::DeserializeOwned;
use serde_json::Value;

pub(super) const API_VERSION: &str = "networking.k8s.io/v1";
const PATH_TYPES: [&str; 3] = ["Exact", "Prefix", "ImplementationSpecific"];

/// Returns the filled caches, and findings with an entry for each object that gets a verdict. If an object cannot be
/// applied, its entry says why.
pub(super) fn load(objects: &[Value], options: Options) -> (Sources, Findings) {
    let sources = Sources { options, ..Sources::default() };
    let mut findings = Findings::default();
    // The assumed objects come first, so that the given ones replace them.
    for object in &assumed::objects(objects) {
        let _ = add(&sources, object);
    }
    for object in objects {
        if is_judged(object) {
            findings.begin(object, add(&sources, object));
        } else if matches!(kind_of(object), "EndpointSlice" | "Namespace" | "ReferenceGrant" | "Secret" | "Service") {
            let _ = add(&sources, object);
        }
    }
    (sources, findings)
}

pub(super) fn translate(sources: &Sources) -> Table {
    let mut table = Table::default();
    table.update(sources, None);
    table
}

fn add(sources: &Sources, object: &Value) -> Result<(), String> {
    let name = &name_of(object);
    let cluster_scoped = &Name::new("", name.name.clone());
    if is_ingress(object) {
        return store(sources, &sources.ingresses, Kind::Ingress, name, decode_ingress(object).map(with_our_class));
    }
    match kind_of(object) {
        "Gateway" => {
            let mut object = object.clone();
            if let Some(class) = object.pointer_mut("/spec/gatewayClassName") {
                *class = assumed::GATEWAY_CLASS.into();
                store(sources, &sources.gateways, Kind::Gateway, name, decode(&object))
            } else {
                Err("spec.gatewayClassName: is required".to_owned())
            }
        }
        "GatewayClass" => store(sources, &sources.classes, Kind::GatewayClass, cluster_scoped, decode(object)),
        "HTTPRoute" => store(sources, &sources.http_routes, Kind::HttpRoute, name, decode(object)),
        "GRPCRoute" => store(sources, &sources.grpc_routes, Kind::GrpcRoute, name, decode(object)),
        "ReferenceGrant" => store(sources, &sources.grants, Kind::ReferenceGrant, name, decode(object)),
        "Namespace" => {
            store(sources, &sources.namespaces, Kind::Namespace, cluster_scoped, decode(object).map(with_name_label))
        }
        "Secret" => store(sources, &sources.users.given, Kind::Secret, name, decode(object)),
        "Service" => store(sources, &sources.services, Kind::Service, name, decode(object)),
        "EndpointSlice" => store(sources, &sources.slices, Kind::EndpointSlice, name, decode(object)),
        other => Err(format!("kind: {other} is not supported, and is not read")),
    }
}

/// Caches a decoded object. If decoding failed, removes any earlier object of that name and returns the error.
fn store<T: Entry>(
    sources: &Sources,
    cache: &Cache<T>,
    kind: Kind,
    name: &Name,
    decoded: Result<T::Object, String>,
) -> Result<(), String> {
    let (entry, result) = match decoded {
        Ok(object) => (Some(T::new(name.clone(), object, None)), Ok(())),
        Err(error) => (None, Err(error)),
    };
    cache.set(name, entry, |name, entry| sources.changed(kind, name, entry));
    result
}

fn with_our_class(mut ingress: Ingress) -> Ingress {
    ingress.spec.get_or_insert_default().ingress_class_name = Some(names::INGRESS_CLASS.into());
    ingress.annotations_mut().remove(CLASS_ANNOTATION);
    ingress
}

/// Adds the label that the API server gives every namespace.
fn with_name_label(mut namespace: Namespace) -> Namespace {
    let name = namespace.name_any();
    namespace.labels_mut().insert("kubernetes.io/metadata.name".to_owned(), name);
    namespace
}

fn decode<T: DeserializeOwned>(object: &Value) -> Result<T, String> {
    serde_path_to_error::deserialize(object).map_err(|error| error.to_string())
}

/// Refuses what the API server would.
fn decode_ingress(object: &Value) -> Result<Ingress, String> {
    if object["apiVersion"] != API_VERSION {
        return Err(format!("apiVersion: must be {API_VERSION}"));
    }
    if object["kind"] != "Ingress" {
        return Err(format!("kind: must be Ingress, not {}", object["kind"]));
    }
    let ingress: Ingress = decode(object)?;
    // `name_any` falls back to `generateName`, from which the API server makes a name.
    if ingress.name_any().is_empty() {
        return Err("metadata.name: is required".into());
    }
    for (index, rule) in ingress.spec.iter().flat_map(|spec| &spec.rules).flatten().enumerate() {
        let mut paths = rule.http.iter().flat_map(|http| &http.paths);
        if let Some(position) = paths.position(|path| !PATH_TYPES.contains(&path.path_type.as_str())) {
            let field = format!("spec.rules[{index}].http.paths[{position}].pathType");
            return Err(format!("{field}: must be one of {}", PATH_TYPES.join(", ")));
        }
    }
    match &ingress.spec {
        Some(spec) if spec.default_backend.is_some() || spec.rules.iter().flatten().next().is_some() => Ok(ingress),
        _ => Err("spec: must have rules or a defaultBackend".into()),
    }
}
