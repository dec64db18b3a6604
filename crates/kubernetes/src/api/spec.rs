//! What the user writes.
#![allow(clippy::duplicated_attributes, reason = "printer columns share types")]

use super::{MetricSpec, ScaledServiceStatus};
use kube::CustomResource;
use routes::{Affinity, StaticResponse, WaitingPage};
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;
use triggers::{Behavior, Fallback, Trigger};

/// Names end up in API paths, so they must not contain a slash or be `..`.
pub(super) const NAME: &str = "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$";
pub(super) const DURATION: &str = r"^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$";

/// The workload, its Service, and how to scale it.
#[derive(CustomResource, JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(group = "zeroscale.dev", version = "v1alpha1", kind = "ScaledService", namespaced, shortname = "zs")]
#[kube(
    status = "ScaledServiceStatus",
    derive = "PartialEq",
    doc = "Scales a workload, down to zero, by its requests, resource usage or triggers."
)]
#[kube(
    annotation("helm.sh/resource-policy", "keep"),
    printcolumn(name = "Target", type_ = "string", json_path = ".spec.scaleTargetRef.name"),
    printcolumn(name = "Desired", type_ = "integer", json_path = ".status.lastDecision.desiredReplicas"),
    printcolumn(name = "Pods", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Path", type_ = "string", json_path = ".status.path"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "self.containerConcurrency == 0 || self.scaling.metric != 'concurrency' || !has(self.scaling.target) \
             || self.scaling.target <= double(self.containerConcurrency)",
    "message": "scaling.target must not exceed containerConcurrency"
}]))]
#[schemars(transform = super::added::add_fields::<super::AddedSpec>)]
#[schemars(transform = super::stored::add_settings, transform = RecursiveTransform(structural))]
#[serde(rename_all = "camelCase")]
pub struct ScaledServiceSpec {
    /// The workload to scale. It must have a scale subresource with a selector.
    pub scale_target_ref: TargetRef,
    /// The Service that callers use. Without one the workload is a worker, which scales by its triggers or metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceRef>,
    /// Who writes the replicas. With keda, a ScaledObject does, and Zeroscale only holds and counts requests.
    #[serde(default)]
    pub scaled_by: ScaledBy,
    /// Most requests that one pod gets at a time. 0 means no limit.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub container_concurrency: i32,
    /// Whether to inject the sidecar. Without it every request passes through an activator.
    #[serde(default = "enabled")]
    pub sidecar: bool,
    /// How the number of pods is decided.
    #[serde(default)]
    pub scaling: Scaling,
    /// Event sources, in the form of KEDA's triggers. Any of them wakes the workload, and the largest demand wins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub triggers: Vec<Trigger>,
    /// Seconds between two polls of a trigger. Default: 30.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 86_400))]
    pub polling_interval: Option<u32>,
    /// Seconds that all triggers must be inactive before the last pod is removed. Default: 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cooldown_period: Option<u32>,
    /// The pods to run while a trigger keeps failing. Without it the current pods stay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback: Option<Fallback>,
    /// Timeouts of requests and pods.
    #[serde(default)]
    pub timeouts: Timeouts,
    /// Responses to GET and HEAD that neither wake the service nor keep it awake.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub static_responses: Vec<StaticResponse>,
    /// A page that browsers get while the service starts. Other clients are held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_page: Option<WaitingPage>,
    /// Sends requests with the same header or cookie to the same pod while it has a free slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
}

impl ScaledServiceSpec {
    /// The name of the Service, unless the workload is a worker.
    pub(crate) fn service_name(&self) -> Option<&str> {
        self.service.as_ref().map(|service| service.name.as_str())
    }

    pub(crate) fn is_scaled_by_keda(&self) -> bool {
        self.scaled_by == ScaledBy::Keda
    }
}

/// Who writes the replicas.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ScaledBy {
    #[default]
    Zeroscale,
    Keda,
}

/// A workload in the same namespace.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetRef {
    /// API group and version of the workload.
    #[serde(default = "apps_v1")]
    #[schemars(length(max = 317), regex(pattern = "^([a-z0-9][-a-z0-9.]*/)?[a-z][a-z0-9]*$"))]
    pub api_version: String,
    /// Kind of the workload.
    #[serde(default = "deployment")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// Name of the workload.
    #[schemars(length(max = 253), regex(pattern = NAME))]
    pub name: String,
}

/// A Service in the same namespace.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRef {
    /// Name of the Service.
    #[schemars(length(max = 63), regex(pattern = NAME))]
    pub name: String,
    /// Number or name of the Service port to scale by. Needed only if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<PortRef>,
}

/// How the number of pods is decided.
#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "self.maxScale == 0 || self.minScale <= self.maxScale", "message": "minScale must not exceed maxScale"},
    {
        "rule": "self.maxScale == 0 || self.activationScale <= self.maxScale",
        "message": "activationScale must not exceed maxScale"
    },
]))]
#[serde(rename_all = "camelCase", default)]
pub struct Scaling {
    /// Pods that always run.
    #[schemars(range(min = 0, max = 100_000))]
    pub min_scale: i32,
    /// Most pods. 0 means no limit.
    #[schemars(range(min = 0, max = 100_000))]
    pub max_scale: i32,
    /// Pods to start when the service wakes.
    #[schemars(range(min = 1, max = 100_000))]
    pub activation_scale: i32,
    /// What load is measured in. With cpu and memory, requests only wake the workload and keep it from zero.
    pub metric: Metric,
    /// Load that one pod can carry. Default: containerConcurrency, else 100; 200 for rps.
    /// For cpu, the percentage of the request to aim for (default 80); for memory, MiB per pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<f64>,
    /// Further CPU and memory targets, as in a HorizontalPodAutoscaler. The largest demand wins.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub metrics: Vec<MetricSpec>,
    /// How fast CPU, memory and triggers may change the number of pods, as in a HorizontalPodAutoscaler.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behavior: Option<Behavior>,
    /// Share of the target to aim for, with concurrency and rps.
    pub target_utilization_percentage: f64,
    /// Spare capacity needed before requests bypass the activators. 0: as soon as a pod is ready. -1: never.
    pub target_burst_capacity: i32,
    /// Time over which load is averaged, 6s to 1h.
    #[schemars(extend("x-kubernetes-validations" = [{
        "rule": "duration(self) >= duration('6s') && duration(self) <= duration('1h')",
        "message": "must be between 6s and 1h"
    }]))]
    pub window: GoDuration,
    /// Length of the panic window, as a share of the window.
    pub panic_window_percentage: f64,
    /// Load over the panic window, relative to ready capacity, that starts panic mode.
    pub panic_threshold_percentage: f64,
    /// How long a lower load must last before pods are removed.
    pub scale_down_delay: GoDuration,
    /// How long the activators must be in the path before the last pod is removed.
    pub grace: GoDuration,
    /// How long the last pod stays after the service became idle.
    pub retention: GoDuration,
}

impl Default for Scaling {
    fn default() -> Scaling {
        Scaling {
            min_scale: 0,
            max_scale: 10,
            activation_scale: 1,
            metric: Metric::Concurrency,
            target: None,
            metrics: Vec::new(),
            behavior: None,
            target_utilization_percentage: 70.0,
            target_burst_capacity: 211,
            window: "60s".into(),
            panic_window_percentage: 10.0,
            panic_threshold_percentage: 200.0,
            scale_down_delay: "0s".into(),
            grace: "30s".into(),
            retention: "0s".into(),
        }
    }
}

/// What load is measured in.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Metric {
    Concurrency,
    Rps,
    Cpu,
    Memory,
}

/// Timeouts of requests and pods.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Timeouts {
    /// The whole request, once a pod has it.
    pub total: GoDuration,
    /// Until the first byte of the response. 0s turns it off.
    pub response_start: GoDuration,
    /// Silence within a response. 0s turns it off.
    pub idle: GoDuration,
    /// Lifetime of an upgraded connection. Default: total. 0s turns it off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<GoDuration>,
    /// How long a request may wait for a pod.
    pub wait: GoDuration,
    /// How long a scheduled pod may take to become ready.
    pub start: GoDuration,
    /// Time for the app to exit after its last request.
    pub stop: GoDuration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            total: "300s".into(),
            response_start: "0s".into(),
            idle: "0s".into(),
            upgrade: None,
            wait: "300s".into(),
            start: "600s".into(),
            stop: "30s".into(),
        }
    }
}

/// A duration such as 500ms, 60s or 1m30s.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoDuration(#[schemars(length(max = 32), regex(pattern = DURATION))] pub String);

impl From<&str> for GoDuration {
    fn from(text: &str) -> GoDuration {
        GoDuration(text.to_owned())
    }
}

/// A port's number or name. The number is as wide as the API server accepts:
/// one object that does not decode would stop the watch of all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum PortRef {
    Number(i64),
    Name(String),
}

impl JsonSchema for PortRef {
    fn schema_name() -> Cow<'static, str> {
        "PortRef".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"x-kubernetes-int-or-string": true})
    }
}

impl fmt::Display for PortRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PortRef::Number(number) => number.fmt(f),
            PortRef::Name(name) => name.fmt(f),
        }
    }
}

impl fmt::Display for TargetRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// Removes what the API server rejects or warns about in the schemas of other crates' types, and bounds
/// their integers, since one object that does not decode would stop the watch of all of them.
fn structural(schema: &mut Schema) {
    schema.remove("additionalProperties");
    let format = schema.get("format").and_then(|format| format.as_str()).unwrap_or_default().to_owned();
    if matches!(format.as_str(), "int32" | "uint32") {
        schema.ensure_object().entry("minimum").or_insert(i32::MIN.into());
        schema.ensure_object().entry("maximum").or_insert(i32::MAX.into());
    }
    if matches!(format.as_str(), "uint16" | "uint32") {
        schema.remove("format");
    }
}

fn enabled() -> bool {
    true
}

fn apps_v1() -> String {
    "apps/v1".to_owned()
}

fn deployment() -> String {
    "Deployment".to_owned()
}
