//! What the rows of the table can ask about.

use super::router::{Port, Router};
use crate::name::Name;
use crate::names::CLASS_ANNOTATION;
use crate::resource::Labels;
use k8s_openapi::api::core::v1::ServiceSpec;

/// What is known of one Service of a ScaledService.
pub struct Facts<'a> {
    pub service: &'a Name,
    pub spec: &'a ServiceSpec,
    pub annotations: &'a Labels,
    /// Those that Zeroscale takes over.
    pub ports: Vec<Port>,
    /// Such as `Deployment web`.
    pub workload: String,
    pub pods: &'a PodFacts,
    pub namespace: &'a Marks,
    /// Whether any namespace has a label with a value.
    pub any_namespace: &'a dyn Fn(&str, &str) -> bool,
    /// The controller of an IngressClass.
    pub controller_of: &'a dyn Fn(&str) -> Option<String>,
    /// Those of the running pods, as far as a row asks for their version.
    pub images: &'a [Box<str>],
}

/// What the workload's pods and its template show.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodFacts {
    pub marks: Marks,
    /// The vendors whose proxies they have.
    pub meshes: Vec<&'static str>,
    /// No mesh takes such pods.
    pub use_host_network: bool,
}

/// An object's labels and annotations.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Marks {
    pub labels: Labels,
    pub annotations: Labels,
}

impl Marks {
    pub(super) fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str)
    }

    pub(super) fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key).map(String::as_str)
    }
}

/// The facts, and the object that a row is tried on.
pub(crate) struct Case<'a> {
    pub(super) facts: &'a Facts<'a>,
    pub(super) router: Option<&'a Router>,
}

impl Case<'_> {
    pub(super) fn service_annotation(&self, key: &str) -> Option<&str> {
        self.facts.annotations.get(key).map(String::as_str)
    }

    pub(super) fn service_type(&self) -> &str {
        self.facts.spec.type_.as_deref().unwrap_or("ClusterIP")
    }

    /// One of the router's.
    pub(super) fn annotation(&self, key: &str) -> Option<&str> {
        self.router?.annotations.get(key).map(String::as_str)
    }

    /// The value of the router's `Resource::field`.
    pub(super) fn field(&self) -> &serde_json::Value {
        self.router.map_or(&serde_json::Value::Null, |router| &router.field)
    }

    pub(super) fn is_ingress(&self) -> bool {
        self.router.is_some_and(|router| router.resource.kind == "Ingress")
    }

    pub(super) fn class_annotation(&self) -> Option<&str> {
        self.annotation(CLASS_ANNOTATION)
    }

    /// An Ingress's class, in either form.
    pub(super) fn class(&self) -> Option<&str> {
        self.class_annotation().or(self.field().as_str())
    }

    /// Whether the controller of an Ingress's class is one of these.
    pub(super) fn controller_is(&self, controllers: &[&str]) -> bool {
        self.class().and_then(self.facts.controller_of).is_some_and(|own| controllers.contains(&own.as_str()))
    }

    /// Unless they use the host's network.
    pub(super) fn pods(&self) -> Option<&Marks> {
        (!self.facts.pods.use_host_network).then_some(&self.facts.pods.marks)
    }
}
