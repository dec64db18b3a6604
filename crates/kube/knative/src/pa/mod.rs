//! KPA-class PodAutoscalers, one per revision. [`reconcile()`] computes their writes.

mod activity;
mod reconcile;
#[cfg(test)]
mod tests;
mod write;

pub use reconcile::{Fault, Outcome, Seen, reconcile};
pub use write::Write;

use super::annotations::{Reachability, RequestedScaling};
use super::conditions::Conditions;
use super::object::{Meta, ObjectRef, conditions_json};
use super::sks::Protocol;
use model::moment::Moment;
use policy::scaling::active::Activity;
use serde_json::{Map, Value};

/// The conditions that `Ready` depends on.
pub const NEEDED: &[&str] = &[ACTIVE, SCALE_TARGET_INITIALIZED, SKS_READY];

/// The condition that the revision is serving requests.
pub(crate) const ACTIVE: &str = "Active";

/// The condition that the initial scale has been reached.
pub(crate) const SCALE_TARGET_INITIALIZED: &str = "ScaleTargetInitialized";

/// The condition that the ServerlessService is ready.
pub(crate) const SKS_READY: &str = "SKSReady";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PaSpec {
    /// The concurrency limit per pod; 0 is unlimited.
    pub container_concurrency: u32,
    /// Whether a route leads to the revision.
    pub reachability: Reachability,
    pub protocol: Protocol,
    /// `scaleTargetRef`.
    pub target: ObjectRef,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PaStatus {
    /// Desired pods; -1 if unknown, and `None` before the first reconciliation.
    pub desired_scale: Option<i32>,
    /// Ready pods; `None` before the first reconciliation.
    pub actual_scale: Option<u32>,
    /// The public Service; empty until it exists.
    pub service_name: String,
    /// The private Service, which selects the pods; empty until it exists.
    pub metrics_service_name: String,
    /// The generation of the spec that this status describes.
    pub observed_generation: i64,
    /// See [`NEEDED`].
    pub conditions: Conditions,
}

impl Default for PaStatus {
    fn default() -> PaStatus {
        PaStatus {
            desired_scale: None,
            actual_scale: None,
            service_name: String::new(),
            metrics_service_name: String::new(),
            observed_generation: 0,
            conditions: Conditions::new(NEEDED),
        }
    }
}

impl PaStatus {
    /// Whether the revision is starting, active or idle. Without the condition it starts `now`.
    pub fn activity(&self, now: Moment) -> Activity {
        activity::activity(&self.conditions, now)
    }

    /// The object's `status` field.
    pub fn json(&self) -> Value {
        let mut json = Map::new();
        let mut put = |key: &str, value: Option<Value>| {
            if let Some(value) = value {
                json.insert(key.to_owned(), value);
            }
        };
        let name = |name: &String| (!name.is_empty()).then(|| Value::from(name.as_str()));
        put("desiredScale", self.desired_scale.map(Value::from));
        put("actualScale", self.actual_scale.map(Value::from));
        put("serviceName", name(&self.service_name));
        put("metricsServiceName", name(&self.metrics_service_name));
        put("observedGeneration", Some(self.observed_generation.into()));
        put("conditions", Some(conditions_json(&self.conditions)));
        Value::Object(json)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodAutoscaler {
    /// Name, labels, annotations and generation.
    pub meta: Meta,
    pub spec: PaSpec,
    pub status: PaStatus,
}

impl PodAutoscaler {
    /// The revision's requested scaling settings.
    pub fn requested_scaling(&self) -> RequestedScaling<'_> {
        RequestedScaling {
            annotations: &self.meta.annotations,
            container_concurrency: self.spec.container_concurrency,
            reachability: self.spec.reachability,
        }
    }
}
