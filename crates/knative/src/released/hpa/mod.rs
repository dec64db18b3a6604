//! HPA-class PodAutoscalers. Kubernetes scales them through a HorizontalPodAutoscaler, so we
//! collect no stats for them and they never scale to zero.

mod quantity;
mod reconcile;

pub use quantity::Quantity;
pub use reconcile::{Outcome, Replicas, Seen, Write, reconcile};

use crate::annotations::{Annotations, RequestedScaling, keys, metric};
use crate::object::{Child, HORIZONTAL_POD_AUTOSCALER, Meta, ObjectRef, POD_AUTOSCALER};
use crate::text::{duration, float};
use model::compat::Compat;
use model::revision::Bounds;
use serde_json::{Value, json};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HpaSpec {
    /// `scaleTargetRef`.
    pub target: ObjectRef,
    /// `minReplicas`; `None` for Kubernetes' default of 1.
    pub min_replicas: Option<i32>,
    pub max_replicas: i32,
    /// The metric and its target; `None` for Kubernetes' default.
    pub goal: Option<Goal>,
    /// The stabilization window of both directions; `None` for Kubernetes' defaults.
    pub stabilization_seconds: Option<i32>,
}

/// A metric and its per-pod target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Goal {
    /// CPU usage, as a percentage of the request.
    CpuUtilization(i32),
    /// Average memory usage.
    Memory(Quantity),
    /// A custom per-pod metric, by name.
    Pods(String, Quantity),
}

impl HpaSpec {
    /// Builds the spec from a revision's settings and bounds.
    pub fn new(requested: &RequestedScaling<'_>, bounds: &Bounds, target: &ObjectRef, compat: Compat) -> HpaSpec {
        HpaSpec {
            target: target.clone(),
            min_replicas: Some(bounds.min_scale).filter(|&pods| pods > 0),
            max_replicas: if bounds.max_scale == 0 { i32::MAX } else { bounds.max_scale },
            goal: goal(requested, compat),
            stabilization_seconds: stabilization(requested.annotations),
        }
    }

    /// The object's `spec` field.
    pub fn json(&self) -> Value {
        let mut json = json!({ "scaleTargetRef": self.target.json(), "maxReplicas": self.max_replicas });
        if let Some(pods) = self.min_replicas {
            json["minReplicas"] = pods.into();
        }
        if let Some(goal) = &self.goal {
            json["metrics"] = json!([goal.json()]);
        }
        if let Some(seconds) = self.stabilization_seconds {
            let window = json!({ "stabilizationWindowSeconds": seconds });
            json["behavior"] = json!({ "scaleUp": window, "scaleDown": window });
        }
        json
    }

    /// The whole object, owned by the PodAutoscaler `pa`.
    pub fn object(&self, pa: &Meta) -> Value {
        let child = Child {
            kind: HORIZONTAL_POD_AUTOSCALER,
            name: &pa.name,
            owner_kind: POD_AUTOSCALER,
            owner: pa,
            labels: &[],
            without: None,
        };
        child.json("spec", self.json())
    }
}

/// `None` without a valid target annotation.
fn goal(requested: &RequestedScaling<'_>, compat: Compat) -> Option<Goal> {
    let (_, text) = keys::TARGET.find(requested.annotations)?;
    let target = float(text).ok().filter(|target| target.is_finite() || compat == Compat::Strict)?;
    // `as` saturates, and maps NaN to 0.
    let whole = target as i64;
    Some(match requested.metric() {
        metric::CPU => Goal::CpuUtilization(target.ceil() as i32),
        metric::MEMORY => Goal::Memory(Quantity::Mebibytes(whole)),
        other => Goal::Pods(other.to_owned(), Quantity::Count(whole)),
    })
}

/// The window annotation in whole seconds. The cluster's default window does not apply.
fn stabilization(annotations: &Annotations) -> Option<i32> {
    let (_, text) = keys::WINDOW.find(annotations)?;
    let seconds = duration(text).ok()? / 1_000_000_000;
    Some(i32::try_from(seconds).unwrap_or(i32::MAX))
}

impl Goal {
    fn json(&self) -> Value {
        let resource =
            |name: &str, target: Value| json!({ "type": "Resource", "resource": { "name": name, "target": target } });
        let average = |quantity: &Quantity| json!({ "type": "AverageValue", "averageValue": quantity.to_string() });
        match self {
            Goal::CpuUtilization(percent) => {
                resource(metric::CPU, json!({ "type": "Utilization", "averageUtilization": percent }))
            }
            Goal::Memory(quantity) => resource(metric::MEMORY, average(quantity)),
            Goal::Pods(name, quantity) => {
                json!({ "type": "Pods", "pods": { "metric": { "name": name }, "target": average(quantity) } })
            }
        }
    }
}
