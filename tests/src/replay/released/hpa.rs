//! The HorizontalPodAutoscaler of a revision that Kubernetes scales.

use crate::replay::config::{config, requested, texts};
use crate::replay::row::{Verdict, part, same};
use knative::annotations::resolve;
use knative::hpa::{Goal, HpaSpec};
use knative::object::ObjectRef;
use model::compat::Compat;
use serde_json::{Value, json};
use std::time::Duration;

pub(crate) fn judge(row: &Value, mode: Compat) -> Verdict {
    let annotations = texts(&row["annotations"])?;
    let requested = requested(&annotations, &Value::Null, &row["reachability"])?;
    let bounds = resolve(&requested, &config(&row["config"], mode)?, Duration::MAX, mode).bounds;
    let got = HpaSpec::new(&requested, &bounds, &ObjectRef::default(), mode);
    same("min", part(&row["min"])?, got.min_replicas)?;
    same("max", part(&row["max"])?, got.max_replicas)?;
    let metrics: Vec<Value> = got.goal.iter().map(metric).collect();
    same("metrics", &row["metrics"], &Value::from(metrics))?;
    let both = got.stabilization_seconds.map(|seconds| [seconds, seconds]);
    same("stabilization_up_down_s", part(&row["stabilization_up_down_s"])?, both)
}

/// A goal as rows write it.
fn metric(goal: &Goal) -> Value {
    let average = |kind: &str, name: &str, value: String| json!({ "type": kind, "name": name, "target_type": "AverageValue", "average_value": value });
    match goal {
        Goal::CpuUtilization(percent) => {
            json!({ "type": "Resource", "name": "cpu", "target_type": "Utilization", "average_utilization": percent })
        }
        Goal::Memory(quantity) => average("Resource", "memory", quantity.to_string()),
        Goal::Pods(name, quantity) => average("Pods", name, quantity.to_string()),
    }
}
