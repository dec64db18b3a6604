//! What is kept of an object that refers to Services, such as an Ingress.

use crate::annotations::short_annotations;
use crate::name::Name;
use crate::resource::Labels;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use serde_json::Value;

/// A kind of such objects. The chart must let the autoscalers list and watch it.
#[derive(Debug, PartialEq)]
pub struct Resource {
    pub(crate) group: &'static str,
    pub(crate) version: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) plural: &'static str,
    /// The paths in its spec of references to Services. `*` stands for each item of a list.
    pub(crate) references: &'static [&'static str],
    /// The path in its spec of one further value that rows ask about.
    pub(crate) field: &'static str,
}

impl Resource {
    pub fn api(&self) -> ApiResource {
        ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(self.group, self.version, self.kind), self.plural)
    }
}

/// A port of a Service.
pub struct Port {
    pub number: Option<i64>,
    pub name: String,
    /// The app's port, unless that has a name which the workload does not show.
    pub target: Option<i64>,
    pub has_named_target: bool,
}

#[derive(Debug, PartialEq)]
pub struct Router {
    pub(super) resource: &'static Resource,
    name: Name,
    pub(super) annotations: Labels,
    pub(super) field: Value,
    /// Each Service, with the number or name of its port if there is one.
    backends: Vec<(Name, Value)>,
}

impl Router {
    pub(crate) fn read(resource: &'static Resource, name: Name, object: &DynamicObject) -> Router {
        let spec = &object.data["spec"];
        let mut backends = Vec::new();
        for reference in resource.references.iter().flat_map(|path| select(spec, path)) {
            if reference["kind"].as_str().is_some_and(|kind| !kind.is_empty() && kind != "Service") {
                continue;
            }
            let Some(service) = reference["name"].as_str() else { continue };
            let namespace =
                reference["namespace"].as_str().filter(|given| !given.is_empty()).unwrap_or(&name.namespace);
            let port = &reference["port"];
            let port =
                [&port["number"], &port["name"], port].into_iter().find(|value| value.is_number() || value.is_string());
            let backend = (Name::new(namespace, service), port.cloned().unwrap_or_default());
            if !backends.contains(&backend) {
                backends.push(backend);
            }
        }
        Router {
            field: select(spec, resource.field).pop().cloned().unwrap_or_default(),
            annotations: short_annotations(&object.metadata),
            resource,
            name,
            backends,
        }
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &Name> {
        self.backends.iter().map(|(service, _)| service)
    }

    /// Whether it may lead to one of these ports. Without any, each port counts.
    pub fn leads_to(&self, service: &Name, ports: &[Port]) -> bool {
        let is_named = |given: &Value, port: &Port| match given {
            Value::Number(number) => port.number.is_none() || port.number == number.as_i64(),
            Value::String(text) => *text == port.name || port.number.is_some_and(|number| number.to_string() == *text),
            _ => true,
        };
        let mut own = self.backends.iter().filter(|(name, _)| name == service);
        own.any(|(_, given)| ports.is_empty() || ports.iter().any(|port| is_named(given, port)))
    }

    pub fn annotations(&self) -> &Labels {
        &self.annotations
    }

    /// Its kind and name, for a reader in that namespace.
    pub fn describe(&self, namespace: &str) -> String {
        match *self.name.namespace == *namespace {
            true => format!("{} {}", self.resource.kind, self.name.name),
            false => format!("{} {}", self.resource.kind, self.name),
        }
    }
}

fn select<'a>(root: &'a Value, path: &str) -> Vec<&'a Value> {
    path.split('.').fold(vec![root], |found, step| match step {
        "*" => found.into_iter().filter_map(Value::as_array).flatten().collect(),
        key => found.into_iter().filter_map(|value| value.get(key)).collect(),
    })
}
