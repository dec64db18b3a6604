//! The objects of the user's files, as the caches would have them after `kubectl apply`.

use super::defaults;
use crate::context::Context;
use crate::resolution::Scale;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::Selector;
use kube::{CustomResourceExt, Resource};
use kube_api::cache::{Cache, Entry};
use kube_api::name::Name;
use kube_api::resource::Labels;
use kube_api::resource::spec::{ScaledService, TargetRef};
use kube_ingress::objects::NamespaceInfo;
use kube_watch::cluster::scaled::Scaled;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::HashMap;

/// The objects in the files, each with its name.
pub(super) struct Files {
    objects: Vec<(Name, Value)>,
    /// The positions of the objects with each name.
    by_name: HashMap<Name, Vec<usize>>,
}

impl Files {
    /// Adds the API server's defaults to the objects. An object without a namespace gets `default_namespace`.
    pub(super) fn new(objects: Vec<Value>, default_namespace: &str) -> Files {
        let mut named = Vec::new();
        let mut by_name = HashMap::<_, Vec<_>>::new();
        for mut object in objects {
            if !object["metadata"].is_object() {
                continue;
            }
            defaults::fill_in(&mut object);
            let metadata = &mut object["metadata"];
            let namespace = metadata["namespace"].as_str().unwrap_or(default_namespace).to_owned();
            let name = Name::new(namespace.as_str(), metadata["name"].as_str().unwrap_or_default());
            metadata["namespace"] = namespace.into();
            by_name.entry(name.clone()).or_default().push(named.len());
            named.push((name, object));
        }
        Files { objects: named, by_name }
    }

    /// Returns each ScaledService, or the reason why the API server would refuse it.
    pub(super) fn scaled_services(&self) -> impl Iterator<Item = (&Name, Result<ScaledService, String>)> {
        let crd = serde_json::to_value(ScaledService::crd()).unwrap_or_default();
        let schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].clone();
        self.of_kind("ScaledService").map(move |(name, object)| (name, scaled_service(object, &schema)))
    }

    /// Puts the objects that the checks read into the caches, as if they were applied. ScaledServices are left out.
    pub(super) fn assume(&self, context: &Context) -> Result<(), String> {
        let caches = &context.caches;
        for (resource, cache) in &caches.workloads {
            self.put(&resource.kind, cache)?;
        }
        for (name, object) in self.of_kind("Namespace") {
            set_namespace(&caches.namespaces, &Name::new("", name.name.clone()), object)?;
        }
        self.put("Service", &caches.services)?;
        self.put("HorizontalPodAutoscaler", &caches.hpas)?;
        self.put("PodDisruptionBudget", &caches.budgets)?;
        self.put("NetworkPolicy", &caches.policies)
    }

    /// Returns the scale subresource of a ScaledService's workload, if that is of a built-in kind and in the files.
    pub(super) fn scale(&self, context: &Context, scaled: &Scaled) -> Option<Scale> {
        let target = &scaled.spec.scale_target_ref;
        let mut kinds = context.caches.workloads.iter().map(|(resource, _)| resource);
        let resource = kinds.find(|kind| kind.kind == target.kind && kind.api_version == target.api_version)?;
        let wanted = Name::new(scaled.name.namespace.clone(), target.name.as_str());
        let mut named = self.by_name.get(&wanted)?.iter().map(|position| &self.objects[*position].1);
        let workload = named.find(|object| object["kind"] == target.kind && !is_of_knative(object))?;
        let selector: LabelSelector = decode(&workload["spec"]["selector"]).ok()?;
        let selector = Selector::try_from(selector).ok()?;
        let replicas = workload["spec"]["replicas"].as_i64().unwrap_or(1);
        Some(Scale {
            target: target.clone(),
            resource: resource.plural.clone(),
            replicas,
            selector: selector.to_string(),
        })
    }

    /// Returns the replicas of a ScaledService's workload, if that is in the files and no HPA there scales it.
    pub(super) fn fixed_replicas(&self, name: &Name, target: &TargetRef) -> Option<i64> {
        let wanted = Name::new(name.namespace.clone(), target.name.as_str());
        let mut named = self.by_name.get(&wanted)?.iter().map(|position| &self.objects[*position].1);
        let workload = named.find(|object| object["kind"] == target.kind && !is_of_knative(object))?;
        let has_hpa = self.of_kind("HorizontalPodAutoscaler").any(|(own, hpa)| {
            own.namespace == name.namespace && hpa["spec"]["scaleTargetRef"]["name"] == target.name.as_str()
        });
        (!has_hpa).then(|| workload["spec"]["replicas"].as_i64().unwrap_or(1))
    }

    fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = (&'a Name, &'a Value)> {
        let objects = self.objects.iter().map(|(name, object)| (name, object));
        objects.filter(move |(_, object)| object["kind"] == kind && !is_of_knative(object))
    }

    fn put<T: Entry>(&self, kind: &str, cache: &Cache<T>) -> Result<(), String> {
        self.of_kind(kind).try_for_each(|(name, object)| set(cache, name, object))
    }
}

/// Knative's objects are left out, because its kind `Service` would be taken for Kubernetes' own.
fn is_of_knative(object: &Value) -> bool {
    object["apiVersion"].as_str().is_some_and(|version| version.contains("knative.dev/"))
}

fn scaled_service(object: &Value, spec_schema: &Value) -> Result<ScaledService, String> {
    let api_version = ScaledService::api_version(&());
    if object["apiVersion"].as_str().is_some_and(|version| version != api_version) {
        return Err(format!("apiVersion: must be {api_version}"));
    }
    match unknown_field(&object["spec"], spec_schema) {
        Some(path) => Err(format!("spec{path}: unknown field")),
        None => decode(object),
    }
}

fn set<T: Entry>(cache: &Cache<T>, name: &Name, object: &Value) -> Result<(), String> {
    let kind = object["kind"].as_str().unwrap_or_default();
    let object = decode(object).map_err(|error| format!("{kind} {}: {error}", name.name))?;
    let entry = T::new(name.clone(), object, cache.get(name).as_deref());
    cache.set(name, Some(entry), |_, _| {});
    Ok(())
}

/// Adds a namespace to the cache. It keeps the labels that `kubectl label` has given it, such as the one for injection.
fn set_namespace(cache: &Cache<NamespaceInfo>, name: &Name, object: &Value) -> Result<(), String> {
    let mut labels = cache.get(name).map(|live| live.labels.clone()).unwrap_or_default();
    let own: Option<Labels> =
        decode(&object["metadata"]["labels"]).map_err(|error| format!("Namespace {}: labels: {error}", name.name))?;
    labels.extend(own.unwrap_or_default());
    let mut object = object.clone();
    object["metadata"]["labels"] = json!(labels);
    set(cache, name, &object)
}

fn decode<T: DeserializeOwned>(object: &Value) -> Result<T, String> {
    let text = object.to_string();
    let decoded = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(&text));
    // The error's line and column refer to `text`, not to the user's file, so they are cut off.
    decoded.map_err(|error| error.to_string().split(" at line ").next().unwrap_or_default().to_owned())
}

/// Returns the path of the first field that the schema lacks. Decoding would ignore the field, but `kubectl` refuses it.
fn unknown_field(value: &Value, schema: &Value) -> Option<String> {
    if let Value::Array(items) = value {
        for (index, item) in items.iter().enumerate() {
            if let Some(path) = unknown_field(item, &schema["items"]) {
                return Some(format!("[{index}]{path}"));
            }
        }
        return None;
    }
    if schema["x-kubernetes-preserve-unknown-fields"] == true {
        return None;
    }
    let known = schema["properties"].as_object()?;
    for (key, field) in value.as_object()? {
        let Some(field_schema) = known.get(key) else { return Some(format!(".{key}")) };
        if let Some(path) = unknown_field(field, field_schema) {
            return Some(format!(".{key}{path}"));
        }
    }
    None
}
