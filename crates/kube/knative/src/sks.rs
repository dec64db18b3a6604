//! ServerlessServices, which route a revision's traffic through activators or directly to its pods.

use super::conditions::Conditions;
use super::object::{Child, Meta, ObjectRef, POD_AUTOSCALER, SERVERLESS_SERVICE, conditions_json};
use model::moment::Moment;
use model::service::Path;
use serde_json::{Map, Value, json};

/// The conditions that `Ready` depends on.
pub const NEEDED: &[&str] = &[ENDPOINTS_POPULATED];

/// The condition that the revision has ready pods.
pub(crate) const ENDPOINTS_POPULATED: &str = "EndpointsPopulated";

/// The condition that requests go through activators. The scale-to-zero grace period starts at its transition.
pub const ACTIVATOR_ENDPOINTS_POPULATED: &str = "ActivatorEndpointsPopulated";

/// A revision's request protocol (`spec.protocolType`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Protocol {
    #[default]
    Http1,
    /// HTTP/2 without TLS.
    H2c,
}

impl Protocol {
    /// Parses the field. Anything but `h2c` is HTTP/1.1.
    pub fn parse(text: &str) -> Protocol {
        if text == "h2c" { Protocol::H2c } else { Protocol::Http1 }
    }

    /// The name in the API.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Protocol::Http1 => "http1",
            Protocol::H2c => "h2c",
        }
    }

    /// The sidecar's port for this protocol.
    pub const fn sidecar_port(self) -> u16 {
        match self {
            Protocol::Http1 => 8012,
            Protocol::H2c => 8013,
        }
    }
}

/// A path's name in `spec.mode`.
pub const fn mode(path: Path) -> &'static str {
    match path {
        Path::Activator => "Proxy",
        Path::Direct => "Serve",
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SksSpec {
    /// `mode`.
    pub path: Path,
    /// Activators in the path; 0 = all.
    pub num_activators: u32,
    /// The workload that runs the pods (`objectRef`).
    pub target: ObjectRef,
    pub protocol: Protocol,
}

impl SksSpec {
    /// The object's `spec` field.
    pub fn json(&self) -> Value {
        json!({
            "mode": mode(self.path),
            "numActivators": self.num_activators,
            "objectRef": self.target.json(),
            "protocolType": self.protocol.as_str(),
        })
    }

    /// The whole object, owned by the PodAutoscaler `pa`.
    pub(crate) fn object(&self, pa: &Meta) -> Value {
        let child = Child {
            kind: SERVERLESS_SERVICE,
            name: &pa.name,
            owner_kind: POD_AUTOSCALER,
            owner: pa,
            labels: &[],
            without: Some(super::annotations::keys::METRIC.name),
        };
        child.json("spec", self.json())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SksStatus {
    /// The public Service; empty until it exists.
    pub service_name: String,
    /// The private Service, which selects the pods; empty until it exists.
    pub private_service_name: String,
    /// The generation of the spec that this status describes.
    pub observed_generation: i64,
    /// See [`NEEDED`].
    pub conditions: Conditions,
}

impl Default for SksStatus {
    fn default() -> SksStatus {
        SksStatus {
            service_name: String::new(),
            private_service_name: String::new(),
            observed_generation: 0,
            conditions: Conditions::new(NEEDED),
        }
    }
}

impl SksStatus {
    /// The object's `status` field.
    pub fn json(&self) -> Value {
        let mut json = Map::new();
        for (key, name) in [("serviceName", &self.service_name), ("privateServiceName", &self.private_service_name)] {
            if !name.is_empty() {
                json.insert(key.to_owned(), name.as_str().into());
            }
        }
        json.insert("observedGeneration".to_owned(), self.observed_generation.into());
        json.insert("conditions".to_owned(), conditions_json(&self.conditions));
        Value::Object(json)
    }

    /// When activators entered the request path; `None` if they are not in it.
    pub fn through_activators_since(&self) -> Option<Moment> {
        let condition = self.conditions.get(ACTIVATOR_ENDPOINTS_POPULATED)?;
        (condition.truth == super::conditions::Truth::True).then_some(condition.since)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerlessService {
    pub meta: Meta,
    pub spec: SksSpec,
    pub status: SksStatus,
}

impl ServerlessService {
    /// Whether `Ready` is true for the current generation.
    pub(crate) fn is_ready(&self) -> bool {
        let current = self.status.observed_generation == self.meta.generation;
        current && self.status.conditions.holds(super::conditions::READY)
    }

    /// The message of the `Ready` condition.
    pub(crate) fn why_not_ready(&self) -> &str {
        self.status.conditions.get(super::conditions::READY).map_or("", |ready| &ready.message)
    }
}
