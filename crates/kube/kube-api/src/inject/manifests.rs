//! Offline injection into a stream of YAML or JSON manifests.

use super::{Injection, Injector, Secrets, resources};
use crate::resource::evidence::Evidence;
use crate::resource::spec::{PortRef, Spec};
use crate::resource::status::ScaledPort;
use crate::resource::{self, Invalid, Settings};
use crate::workload::storage::Storage;
use crate::workload::{self};
use input::dialect::{Dialect, Expansion};
use k8s_openapi::api::core::v1::ServiceSpec;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::HashMap;

/// The positions of the objects by kind, name and namespace. Under `None` is the first in any namespace.
type Index = HashMap<(Value, Value, Option<Value>), usize>;

/// Returns all objects as YAML, with a sidecar in the pod template of
/// each workload that a ScaledService among them targets.
///
/// # Errors
/// The object and field that are wrong or missing.
pub fn inject(mut objects: Vec<Value>, injector: &Injector) -> Result<String, String> {
    let is_ours = |object: &&Value| object["kind"] == "ScaledService";
    let services: Vec<Value> = objects.iter().filter(is_ours).cloned().collect();
    if services.is_empty() {
        return Err("the input has no ScaledService; pass it together with its workload and Service".to_owned());
    }
    let index = index(&objects);
    for service in &services {
        let name = service["metadata"]["name"].as_str().ok_or("a ScaledService has no metadata.name")?;
        inject_target(&mut objects, &index, service, name, injector)
            .map_err(|error| format!("ScaledService {name}: {error}"))?;
    }
    serde_saphyr::to_string_multiple(&objects).map_err(|error| error.to_string())
}

/// Reads as kubectl does: `0644` is octal, and a List stands for its items.
///
/// # Errors
/// The line or document that is not a Kubernetes object.
pub fn parse(bytes: &[u8]) -> Result<Vec<Value>, String> {
    parse_next(bytes, &mut Expansion::default())
}

/// [`parse`] for one of an input's files, which share `expansion`.
pub fn parse_next(bytes: &[u8], expansion: &mut Expansion) -> Result<Vec<Value>, String> {
    let text = input::decode(bytes)?;
    // kubectl also takes, and prints, JSON objects that follow each other without `---`.
    let as_json = || serde_json::Deserializer::from_str(&text).into_iter().collect::<Result<Vec<Value>, _>>();
    let documents = Dialect::Kubectl
        .values(&text, expansion)
        .or_else(|error| as_json().ok().filter(|all| all.len() > 1).ok_or(error))?;
    let mut objects = Vec::new();
    for (index, document) in documents.into_iter().enumerate() {
        match (document["kind"].as_str(), document["items"].as_array()) {
            _ if document.is_null() => {}
            (Some("List"), Some(items)) => objects.extend(items.iter().cloned()),
            // The API server leaves the kind and the version out of a typed list's items.
            (Some(kind), Some(items)) if let Some(kind) = kind.strip_suffix("List") => {
                for mut item in items.iter().filter_map(Value::as_object).cloned() {
                    item.entry("kind").or_insert_with(|| kind.into());
                    item.entry("apiVersion").or_insert_with(|| document["apiVersion"].clone());
                    objects.push(item.into());
                }
            }
            (Some(_), _) => objects.push(document),
            (None, _) => return Err(format!("document {} has no `kind`", index + 1)),
        }
    }
    Ok(objects)
}

fn index(objects: &[Value]) -> Index {
    let mut index = Index::new();
    for (position, object) in objects.iter().enumerate() {
        let metadata = &object["metadata"];
        for namespace in [Some(metadata["namespace"].clone()), None] {
            index.entry((object["kind"].clone(), metadata["name"].clone(), namespace)).or_insert(position);
        }
    }
    index
}

fn inject_target(
    objects: &mut [Value],
    index: &Index,
    scaled: &Value,
    name: &str,
    injector: &Injector,
) -> Result<(), String> {
    let spec: Spec = spec_of(scaled)?;
    let settings = Settings::new(&spec);
    if let Some(invalid) = Invalid::joined(&settings.invalid) {
        return Err(invalid.to_string());
    }
    if !spec.sidecar {
        return Ok(());
    }
    let Some(wanted) = &spec.service else { return Ok(()) };
    let find = |kind: &str, name: &str| {
        let in_namespace = |namespace| index.get(&(kind.into(), name.into(), namespace));
        let own = &scaled["metadata"]["namespace"];
        // An object without a namespace gets one when it is applied.
        let fallback = (!own.is_null()).then_some(Value::Null);
        let position = *in_namespace(Some(own.clone())).or_else(|| in_namespace(fallback))?;
        Some((position, &objects[position]))
    };
    let target = &spec.scale_target_ref;
    let (position, workload) =
        find(&target.kind, &target.name).ok_or_else(|| format!("spec.scaleTargetRef: {target} is not in the input"))?;
    let template = &workload["spec"]["template"];
    let mut targets = Vec::new();
    let port = match find("Service", &wanted.name) {
        Some((_, service)) => {
            let service: ServiceSpec = spec_of(service).map_err(|error| format!("Service {}: {error}", wanted.name))?;
            targets.extend(service.ports.iter().flatten().map(|port| ScaledPort::from(port).target_port));
            let remedy = || resource::how_to_choose(&wanted.name, &service, |port| Evidence::of(port, None));
            resource::scaled_port(wanted, &service, None, remedy).map_err(|invalid| invalid.to_string())?
        }
        None => only_port(template)
            .ok_or_else(|| format!("spec.service.name: Service {} is not in the input", wanted.name))?,
    };
    let fitted = || resources::fit(&injector.resources, (&template["spec"], 1), &[], &[]);
    let resources = &settings.sidecar_resources.clone().map_or_else(fitted, Ok)?;
    let secrets = Secrets::of_template(template);
    let has_claim = Storage::of(&workload["spec"]).shared_claim.is_some();
    let replicas = workload["spec"]["replicas"].as_i64().unwrap_or(1);
    let runs_once = spec.has_one_pod(replicas) || (has_claim && replicas <= 1 && !spec.may_share_claim());
    let is_awaited = runs_once || target.is_stateful() || workload::recreates(&workload["spec"]);
    let injection =
        Injection { service: name, settings: &settings, port: &port, targets, resources, secrets, is_awaited };
    let injected = injector.inject(template, &injection);
    objects[position]["spec"]["template"] = injected.map_err(|error| format!("{target}: spec.template.{error}"))?;
    Ok(())
}

fn spec_of<T: DeserializeOwned>(object: &Value) -> Result<T, String> {
    #[derive(serde::Deserialize)]
    struct Object<T> {
        spec: T,
    }
    serde_path_to_error::deserialize(object).map(|object: Object<T>| object.spec).map_err(|error| error.to_string())
}

/// Without the Service, the app's port is known only if the pod declares just one.
fn only_port(template: &Value) -> Option<ScaledPort> {
    let containers = template["spec"]["containers"].as_array()?.iter();
    let apps = containers.filter(|container| container["name"] != crate::names::SIDECAR);
    let ports: Vec<&Value> = apps.filter_map(|container| container["ports"].as_array()).flatten().collect();
    let [port] = ports.as_slice() else { return None };
    let target_port = PortRef::Number(port["containerPort"].as_i64()?);
    Some(ScaledPort { name: String::new(), number: None, target_port, app_protocol: None })
}
