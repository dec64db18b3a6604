//! The ScaledService types that releases made public. They are exhaustive, so they cannot gain a field.
//!
//! They have the same JSON form as the current types, by which they convert, and the current types' schemas.
#![allow(clippy::duplicated_attributes, reason = "printer columns share types")]

use k8s_openapi::api::core::v1::ServicePort;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::CustomResource;
use kube_api::resource::{condition, metric, spec, status};
use routes::{Affinity, StaticResponse, WaitingPage};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;
use triggers::{Behavior, Fallback, Trigger};

/// The workload, its Service, and how to scale it.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize)]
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
    printcolumn(name = "State", type_ = "string", json_path = ".status.state"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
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
    pub container_concurrency: i32,
    /// Whether to inject the sidecar. Without it every request passes through an activator.
    #[serde(default = "enabled")]
    pub sidecar: bool,
    /// How the number of pods is decided.
    #[serde(default)]
    pub scaling: Scaling,
    /// Event sources, in the form of KEDA's triggers. Any of them wakes the workload, and the largest demand wins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub triggers: Vec<Trigger>,
    /// Seconds between two polls of a trigger. Default: 30.
    #[serde(skip_serializing_if = "Option::is_none")]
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
    pub static_responses: Vec<StaticResponse>,
    /// A page that browsers get while the service starts. Other clients are held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_page: Option<WaitingPage>,
    /// Sends requests with the same header or cookie to the same pod while it has a free slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(default, deserialize_with = "without_sticky")]
    pub affinity: Option<Affinity>,
}

/// Who writes the replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ScaledBy {
    #[default]
    Zeroscale,
    Keda,
}

/// A workload in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetRef {
    /// API group and version of the workload.
    #[serde(default = "apps_v1")]
    pub api_version: String,
    /// Kind of the workload.
    #[serde(default = "deployment")]
    pub kind: String,
    /// Name of the workload.
    pub name: String,
}

impl fmt::Display for TargetRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// A Service in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRef {
    /// Name of the Service.
    pub name: String,
    /// Number or name of the Service port to scale by. Needed only if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<PortRef>,
}

/// How the number of pods is decided.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Scaling {
    /// Pods that always run.
    pub min_scale: i32,
    /// Most pods. 0 means no limit.
    pub max_scale: i32,
    /// Pods to start when the service wakes.
    pub activation_scale: i32,
    /// What load is measured in. With cpu and memory, requests only wake the workload and keep it from zero.
    pub metric: Metric,
    /// Load that one pod can carry. Default: containerConcurrency, else 100; 200 for rps.
    /// For cpu, the percentage of the request to aim for (default 80); for memory, MiB per pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<f64>,
    /// Further CPU and memory targets, as in a HorizontalPodAutoscaler. The largest demand wins.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricSpec>,
    /// How fast CPU, memory and triggers may change the number of pods, as in a HorizontalPodAutoscaler.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behavior: Option<Behavior>,
    /// Share of the target to aim for, with concurrency and rps.
    pub target_utilization_percentage: f64,
    /// Spare capacity needed before requests bypass the activators. 0: as soon as a pod is ready. -1: never.
    pub target_burst_capacity: i32,
    /// Time over which load is averaged, 6s to 1h.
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Metric {
    Concurrency,
    Rps,
    Cpu,
    Memory,
}

/// Timeouts of requests and pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoDuration(pub String);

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

impl fmt::Display for PortRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PortRef::Number(number) => number.fmt(f),
            PortRef::Name(name) => name.fmt(f),
        }
    }
}

impl From<&IntOrString> for PortRef {
    fn from(port: &IntOrString) -> PortRef {
        match port {
            IntOrString::Int(number) => PortRef::Number((*number).into()),
            IntOrString::String(name) => PortRef::Name(name.clone()),
        }
    }
}

/// A target for CPU or memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MetricSpec {
    /// Which of the two other fields is set.
    pub r#type: MetricKind,
    /// The usage of the whole pod, without Zeroscale's sidecar.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource: Option<ResourceMetric>,
    /// The usage of one container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container_resource: Option<ResourceMetric>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetricKind {
    Resource,
    ContainerResource,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceMetric {
    /// The resource.
    pub name: String,
    /// The container's name, in a containerResource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
    /// The usage to aim for.
    pub target: MetricTarget,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MetricTarget {
    /// Which of the two other fields is set.
    pub r#type: TargetKind,
    /// Percent of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub average_utilization: Option<i32>,
    /// Usage per pod, such as 500m or 200Mi.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub average_value: Value,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TargetKind {
    Utilization,
    AverageValue,
}

/// The observed state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ScaledServiceStatus {
    /// The generation that this status describes.
    pub observed_generation: i64,
    /// Ready, Active, SidecarInjected, SignalsHealthy, Compatible and Paused.
    pub conditions: Vec<Condition>,
    /// Pods that take requests.
    pub ready_replicas: i64,
    /// Where the Service's EndpointSlices point.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<RequestPath>,
    /// The last change of the desired number of pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_decision: Option<Decision>,
    /// What the last valid spec resolved to. Activators serve from it, and deletion restores from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binding: Option<Binding>,
}

/// One aspect of the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The aspect.
    pub r#type: String,
    /// True, False or Unknown.
    pub status: String,
    /// The cause, for programs.
    pub reason: String,
    /// The cause, for people.
    pub message: String,
    /// When the status last changed.
    pub last_transition_time: String,
    /// The generation that this condition describes.
    pub observed_generation: i64,
}

/// Where the Service's EndpointSlices point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RequestPath {
    /// At the activators.
    Activator,
    /// At the pods.
    Direct,
}

/// A change of the desired number of pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Decision {
    /// The new number.
    pub desired_replicas: i64,
    /// The cause in a word. `zeroscale why --kube` has the details.
    pub reason: String,
    /// When it was decided.
    pub time: String,
}

/// The objects that a ScaledService has taken over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    /// The workload.
    pub target: TargetRef,
    /// The workload's resource name in API paths.
    pub resource: String,
    /// Label selector of the workload's pods.
    pub selector: String,
    /// The workload's replicas before it was taken over.
    pub original_replicas: i64,
    /// Absent for a worker.
    #[serde(flatten)]
    pub route: Option<Route>,
}

/// The Service that leads to a workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Route {
    /// Name of the Service.
    pub service: String,
    /// The Service port that is scaled by.
    pub port: ScaledPort,
    /// The port on which the activators take this service's requests.
    pub activator_port: u16,
}

/// The Service port that is scaled by.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScaledPort {
    /// Its name, which may be empty.
    pub name: String,
    /// The app's port.
    pub target_port: PortRef,
    /// The app's protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_protocol: Option<String>,
}

impl From<&ServicePort> for ScaledPort {
    fn from(port: &ServicePort) -> ScaledPort {
        ScaledPort {
            name: port.name.clone().unwrap_or_default(),
            target_port: port.target_port.as_ref().map_or(PortRef::Number(port.port.into()), PortRef::from),
            app_protocol: port.app_protocol.clone(),
        }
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

impl TryFrom<&ScaledService> for spec::ScaledService {
    type Error = serde_json::Error;

    fn try_from(released: &ScaledService) -> Result<Self, serde_json::Error> {
        serde_json::from_value(serde_json::to_value(released)?)
    }
}

/// The released type refuses unknown fields, but a program must be able to list resources that have `sticky`.
fn without_sticky<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Affinity>, D::Error> {
    Ok(Option::deserialize(from)?.map(routes::released::export_affinity))
}

/// Drops the fields that the released type lacks.
impl TryFrom<&spec::ScaledService> for ScaledService {
    type Error = serde_json::Error;

    fn try_from(current: &spec::ScaledService) -> Result<Self, serde_json::Error> {
        serde_json::from_value(serde_json::to_value(current)?)
    }
}

/// A program that installs `ScaledService::crd()` must get the fields that the controller writes.
macro_rules! current_schemas {
    ($($released:ident: $current:ty,)*) => {$(
        impl JsonSchema for $released {
            fn schema_name() -> Cow<'static, str> {
                stringify!($released).into()
            }

            fn json_schema(generator: &mut SchemaGenerator) -> Schema {
                <$current>::json_schema(generator)
            }
        }
    )*};
}

current_schemas! {
    ScaledServiceSpec: spec::Spec,
    ScaledServiceStatus: status::Status,
    ScaledBy: spec::ScaledBy,
    TargetRef: spec::TargetRef,
    ServiceRef: spec::ServiceRef,
    Scaling: spec::Scaling,
    Metric: spec::Metric,
    Timeouts: spec::Timeouts,
    GoDuration: spec::GoDuration,
    PortRef: spec::PortRef,
    MetricSpec: metric::MetricSpec,
    MetricKind: metric::MetricKind,
    ResourceMetric: metric::ResourceMetric,
    MetricTarget: metric::MetricTarget,
    TargetKind: metric::TargetKind,
    Condition: condition::Condition,
    RequestPath: status::RequestPath,
    Decision: status::Decision,
    Binding: status::Binding,
    Route: status::Route,
    ScaledPort: status::ScaledPort,
}
