//! What the user writes.
//!
//! A field whose path is in the table of settings gets its default from there, and is checked and applied there. The
//! schema has no default for a field that a rule treats differently once it is written.
#![allow(clippy::duplicated_attributes, reason = "printer columns share types")]

use super::metric::MetricSpec;
use super::needs::NeedSpec;
use super::schema::{any_object, maximum, minimum, structural};
use super::status::Status;
use kube::CustomResource;
use model::settings::{self, Platform, Setting};
use policy::scaling::doze::{WARM_PATH_BYTES_MAX, WARM_PATHS_MAX};
use policy::scaling::needs::NEEDS_MAX;
use routes::service::{Affinity, StaticResponse, WaitingPage};
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;
use triggers::{Behavior, Fallback, Trigger};

/// The entry of `spec.acknowledge` by which the owner says that several pods can share a claim.
pub const SHARED_CLAIM: &str = "shared-claim";

/// Names end up in API paths, so they must not contain a slash or be `..`.
const NAME: &str = "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$";
const DURATION: &str = r"^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$";
pub(super) const REPLICAS_MAX: u32 = 100_000;
pub const ADDITIONAL_PORTS_MAX: usize = 16;

/// The workload, its Service, and how to scale it.
#[derive(CustomResource, JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(group = "zeroscale.dev", version = "v1alpha1", kind = "ScaledService", namespaced, shortname = "zs")]
#[kube(
    status = "Status",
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
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "self.containerConcurrency == 0 || self.scaling.metric != 'concurrency' || !has(self.scaling.target) \
             || self.scaling.target <= double(self.containerConcurrency)",
    "message": "scaling.target must not exceed containerConcurrency"
}]))]
#[schemars(transform = RecursiveTransform(structural))]
#[serde(rename_all = "camelCase")]
pub struct Spec {
    /// The workload to scale. It must have a scale subresource with a selector.
    pub scale_target_ref: TargetRef,
    /// The Service that callers use. Without one the workload is a worker, scaled by triggers, metrics or dependants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceRef>,
    /// Who writes the replicas. With keda, a ScaledObject does, and Zeroscale only holds and counts requests.
    #[serde(default)]
    pub(crate) scaled_by: ScaledBy,
    /// Most requests that one pod gets at a time. 0 means no limit. For a hard limit, also set holdSlot.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub(crate) container_concurrency: i32,
    /// With true, the app is not told of a client's disconnect, and the request keeps its slot until the app has
    /// responded. Unset, that applies only to writes under a containerConcurrency; with false, to no request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) hold_slot: Option<bool>,
    /// Whether to inject the sidecar. Without it every request passes through an activator.
    #[serde(default = "enabled")]
    pub sidecar: bool,
    /// How the number of pods is decided.
    #[serde(default)]
    pub scaling: Scaling,
    /// Event sources, in the form of KEDA's triggers. Any of them wakes the workload, and the largest demand wins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub(crate) triggers: Vec<Trigger>,
    /// Seconds between two polls of a trigger. Default: 30.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 86_400))]
    pub(crate) polling_interval: Option<u32>,
    /// Seconds that all triggers must be inactive before the last pod is removed. Default: 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cooldown_period: Option<u32>,
    /// The pods to run while a trigger keeps failing. Without it the current pods stay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fallback: Option<Fallback>,
    /// Other ScaledServices that wake with this one, and keep a pod while it runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = NEEDS_MAX))]
    pub needs: Vec<NeedSpec>,
    /// Timeouts of requests and pods.
    #[serde(default)]
    pub(crate) timeouts: Timeouts,
    /// Responses to GET and HEAD that neither wake the service nor keep it awake.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub(crate) static_responses: Vec<StaticResponse>,
    /// A page that browsers get while the service starts. Other clients are held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) waiting_page: Option<WaitingPage>,
    /// Sends requests with the same header or cookie to the same pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// Further HTTP ports, of the same Service or of others, whose requests wake the workload and are counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = ADDITIONAL_PORTS_MAX))]
    pub additional_ports: Vec<AdditionalPort>,
    /// Where the sidecar connects to the app: with pod, from and to the pod's address, and with loopback, from and to
    /// 127.0.0.1. The app may then take every caller for a local one. Default: from the pod's address to 127.0.0.6.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) app_address: Option<AppAddress>,
    /// With pass, the app gets a trusted caller's X-Forwarded-For unchanged, or else the caller's address. With append,
    /// each of our proxies adds its peer. Default: pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forwarded_for: Option<ForwardedFor>,
    /// The sidecar's requests and limits. Default: the chart's, fitted to the namespace's LimitRanges and quotas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub(crate) sidecar_resources: Option<Value>,
    /// Risks that you accept, or have dealt with. The message of a refusal or a warning prints the entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 63)))]
    pub acknowledge: Vec<String>,
    /// Where the Service's Endpoints object leads. Requests that go to the pods are not counted and wake nothing.
    /// Default: activators if an ingress or load balancer may read the object, and else pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoints: Option<EndpointsTarget>,
    /// Leaves the replicas as they are, whatever the load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) paused: Option<bool>,
    /// Holds the replicas at this number, whatever the load. At 0, requests get 503.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = REPLICAS_MAX))]
    pub(crate) paused_replicas: Option<u32>,
}

impl Spec {
    /// The name of the Service, unless the workload is a worker.
    pub fn service_name(&self) -> Option<&str> {
        self.service.as_ref().map(|service| service.name.as_str())
    }

    /// Whether a workload that had `replicas` before its adoption gets only one pod, even if it has no volume claim.
    pub fn has_one_pod(&self, replicas: i64) -> bool {
        let is_unasked = replicas <= 1 && !self.scaling.allows_several();
        (is_unasked || self.scaling.max_scale == Some(1)) && !self.is_scaled_by_keda()
    }

    /// Whether `target` is a StatefulSet to which load adds no pods.
    pub fn has_fixed_members(&self, target: &TargetRef) -> bool {
        target.is_stateful() && !self.scaling.sets_scale() && !self.is_scaled_by_keda()
    }

    /// The line that lets load add pods, if none is added only because the owner has not asked for that.
    pub fn how_to_add_pods(&self, target: &TargetRef, replicas: i64) -> Option<String> {
        let pods = replicas.max(self.scaling.min_scale.into());
        let state = match pods {
            2.. if self.has_fixed_members(target) => format!("its {pods} members run all or none"),
            _ if self.scaling.max_scale.is_none() && self.has_one_pod(pods) => "it gets one pod".to_owned(),
            _ => return None,
        };
        // Never 10, which may count as unwritten.
        let maximum = (pods.max(1) + 4) | 1;
        Some(format!("{state}; to let load add pods, set `scaling: {{maxScale: {maximum}}}`"))
    }

    /// Whether the owner has allowed several pods on one claim, or leaves their number to KEDA.
    pub fn may_share_claim(&self) -> bool {
        self.acknowledges(SHARED_CLAIM) || self.is_scaled_by_keda()
    }

    pub fn acknowledges(&self, entry: &str) -> bool {
        self.acknowledge.iter().any(|own| own == entry)
    }

    /// The line that adds this entry to those of `acknowledge`.
    pub fn acknowledging(&self, entry: &str) -> String {
        let entries = self.acknowledge.iter().map(String::as_str).chain([entry]);
        format!("`acknowledge: [{}]`", Vec::from_iter(entries).join(", "))
    }

    pub fn is_scaled_by_keda(&self) -> bool {
        self.scaled_by == ScaledBy::Keda
    }
}

/// Who writes the replicas.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ScaledBy {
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

impl TargetRef {
    pub fn is_stateful(&self) -> bool {
        self.kind == "StatefulSet"
    }

    /// Whether a pod's owner reference shows that it belongs to such a workload.
    pub fn is_named_by_pods(&self) -> bool {
        matches!(self.kind.as_str(), "Deployment" | "StatefulSet")
    }
}

/// A Service in the same namespace.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRef {
    /// Name of the Service.
    #[schemars(length(max = 63), regex(pattern = NAME))]
    pub name: String,
    /// Number or name of the Service port to scale by. Needed only if there are several, besides those for metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<PortRef>,
}

/// A port of a Service in the same namespace.
#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AdditionalPort {
    /// Name of the Service. Default: service.name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = NAME))]
    service: Option<String>,
    /// Number or name of its port. Needed only if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<PortRef>,
}

impl AdditionalPort {
    pub fn service_ref(&self, main: &ServiceRef) -> ServiceRef {
        ServiceRef { name: self.service.as_ref().unwrap_or(&main.name).clone(), port: self.port.clone() }
    }
}

/// Where the sidecar connects to the app.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AppAddress {
    Pod,
    Loopback,
}

/// What becomes of a caller's X-Forwarded-For.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ForwardedFor {
    Pass,
    Append,
}

/// Where the Service's Endpoints object leads.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EndpointsTarget {
    Pods,
    Activators,
}

/// How the number of pods is decided.
#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "!has(self.maxScale) || self.maxScale == 0 || self.minScale <= self.maxScale",
        "message": "minScale must not exceed maxScale"
    },
    {
        "rule": "!has(self.maxScale) || self.maxScale == 0 || self.activationScale <= self.maxScale",
        "message": "activationScale must not exceed maxScale"
    },
]))]
#[serde(rename_all = "camelCase", default)]
pub struct Scaling {
    /// Pods that always run.
    #[schemars(range(min = 0, max = 100_000))]
    pub min_scale: i32,
    /// Most pods. 0 means no limit. With 1, a wake-up also waits until the last pod has stopped. Default: a
    /// StatefulSet's members; else 10 if the workload had several replicas or another field asks for several, and else 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100_000))]
    pub max_scale: Option<i32>,
    /// Pods to start when the service wakes.
    #[schemars(range(min = 1, max = 100_000))]
    pub activation_scale: i32,
    /// What load is measured in. With cpu and memory, requests only wake the workload and keep it from zero.
    pub(crate) metric: Metric,
    /// Load that one pod can carry. Default: containerConcurrency, else 100; 200 for rps.
    /// For cpu, the percentage of the request to aim for (default 80); for memory, MiB per pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = minimum(&settings::TARGET), max = maximum(&settings::TARGET)))]
    pub(crate) target: Option<f64>,
    /// Adds pods when responses slow down and most clients give up. Only without containerConcurrency.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) learn_capacity: bool,
    /// Further CPU and memory targets, as in a HorizontalPodAutoscaler. The largest demand wins.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub(crate) metrics: Vec<MetricSpec>,
    /// How fast CPU, memory and triggers may change the number of pods, as in a HorizontalPodAutoscaler.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) behavior: Option<Behavior>,
    /// Share of the target to aim for, with concurrency and rps.
    #[schemars(range(min = minimum(&settings::UTILIZATION), max = maximum(&settings::UTILIZATION)))]
    pub(crate) target_utilization_percentage: f64,
    /// Spare capacity needed before requests bypass the activators. 0: as soon as a pod is ready. -1: never.
    #[schemars(range(min = minimum(&settings::BURST_CAPACITY), max = maximum(&settings::BURST_CAPACITY)))]
    pub(crate) target_burst_capacity: i32,
    /// Time over which load is averaged, 6s to 1h. Default: 60s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{
        "rule": "duration(self) >= duration('6s') && duration(self) <= duration('1h')",
        "message": "must be between 6s and 1h"
    }]))]
    pub(crate) window: Option<GoDuration>,
    /// Length of the panic window, as a share of the window.
    #[schemars(range(min = minimum(&settings::PANIC_WINDOW), max = maximum(&settings::PANIC_WINDOW)))]
    pub(crate) panic_window_percentage: f64,
    /// Load over the panic window, relative to ready capacity, that starts panic mode.
    #[schemars(range(min = minimum(&settings::PANIC_THRESHOLD), max = maximum(&settings::PANIC_THRESHOLD)))]
    pub(crate) panic_threshold_percentage: f64,
    /// How long a lower load must last before pods are removed. Default: 0s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) scale_down_delay: Option<GoDuration>,
    /// How long the activators must be in the path before the last pod is removed.
    pub(crate) grace: GoDuration,
    /// How long the last pod stays after the service became idle. Default: 0s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) retention: Option<GoDuration>,
    /// Open WebSockets and streams stop keeping the service awake once none has moved data for this long.
    /// It keeps the activators in the path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) quiet_after: Option<GoDuration>,
    /// Keeps the last pod of an idle service, with its memory paged out and its requests lowered.
    #[serde(deserialize_with = "Doze::unset_unless_object", skip_serializing_if = "Doze::is_unset")]
    pub(crate) doze: Doze,
}

impl Scaling {
    /// How many of a StatefulSet's members may run.
    pub fn allows_of(&self, members: i64) -> i64 {
        match self.max_scale {
            Some(maximum @ 1..) => members.min(maximum.into()),
            _ => members,
        }
    }

    /// Whether the owner has chosen how many pods load may start.
    pub fn sets_scale(&self) -> bool {
        self.max_scale.is_some() || self.activation_scale > 1
    }

    /// Whether the owner has asked for more than one pod.
    pub fn allows_several(&self) -> bool {
        self.max_scale.is_some_and(|maximum| maximum != 1) || self.min_scale > 1 || self.activation_scale > 1
    }
}

impl Default for Scaling {
    fn default() -> Scaling {
        Scaling {
            min_scale: default_number(&settings::MIN_SCALE) as i32,
            max_scale: None,
            activation_scale: default_number(&settings::ACTIVATION_SCALE) as i32,
            metric: Metric::Concurrency,
            target: None,
            learn_capacity: false,
            metrics: Vec::new(),
            behavior: None,
            target_utilization_percentage: default_number(&settings::UTILIZATION),
            target_burst_capacity: default_number(&settings::BURST_CAPACITY) as i32,
            window: None,
            panic_window_percentage: default_number(&settings::PANIC_WINDOW),
            panic_threshold_percentage: default_number(&settings::PANIC_THRESHOLD),
            scale_down_delay: None,
            grace: default_duration(&settings::GRACE),
            retention: None,
            quiet_after: None,
            doze: Doze::default(),
        }
    }
}

/// How the last pod dozes.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[schemars(extend("required" = ["for"]))]
pub(crate) struct Doze {
    /// How long the last pod then stays with its memory paged out, so that it responds at once; 0 = off.
    // Any value decodes, so that the table of settings reports a wrong one.
    #[serde(rename = "for", default, skip_serializing_if = "Value::is_null")]
    #[schemars(with = "GoDuration")]
    duration: Value,
    /// Paths to GET once the pod is paged out, so that they stay fast. Default: the readiness probe's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<String>", length(max = WARM_PATHS_MAX))]
    #[schemars(inner(length(max = WARM_PATH_BYTES_MAX), regex(pattern = "^/")))]
    pub(crate) warm: Option<Vec<String>>,
}

impl Doze {
    fn is_unset(&self) -> bool {
        *self == Doze::default()
    }

    /// The files that `zeroscale inject` reads have not passed the schema, and releases accepted any value here.
    fn unset_unless_object<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Doze, D::Error> {
        match Value::deserialize(deserializer)? {
            object @ Value::Object(_) => Doze::deserialize(object).map_err(serde::de::Error::custom),
            _ => Ok(Doze::default()),
        }
    }
}

/// What load is measured in.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Metric {
    Concurrency,
    Rps,
    Cpu,
    Memory,
}

/// Timeouts of requests and pods.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Timeouts {
    /// The whole request, once a pod has it. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) total: Option<GoDuration>,
    /// How long a request may wait for the app while no data moves in either direction.
    /// Default: 300s, unless total is set. 0s turns it off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) progress: Option<GoDuration>,
    /// Until the first byte of the response. 0s turns it off.
    pub(crate) response_start: GoDuration,
    /// Silence within a response. 0s turns it off.
    pub(crate) idle: GoDuration,
    /// Lifetime of an upgraded connection. Default: total. 0s turns it off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) upgrade: Option<GoDuration>,
    /// How long a request may wait for a pod.
    pub(crate) wait: GoDuration,
    /// How long a scheduled pod may take to become ready.
    pub(crate) start: GoDuration,
    /// Time for the app to exit after its last request.
    pub(crate) stop: GoDuration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            total: None,
            progress: None,
            response_start: default_duration(&settings::RESPONSE_START_TIMEOUT),
            idle: default_duration(&settings::IDLE_TIMEOUT),
            upgrade: None,
            wait: default_duration(&settings::WAIT_LIMIT),
            start: default_duration(&settings::START_TIMEOUT),
            stop: default_duration(&settings::STOP_TIMEOUT),
        }
    }
}

/// A duration such as 500ms, 60s or 1m30s.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GoDuration(#[schemars(length(max = 32), regex(pattern = DURATION))] pub(super) String);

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

fn default_number(setting: &Setting) -> f64 {
    setting.fixed_default(Platform::Kubernetes).map_or(0.0, |value| value.number())
}

fn default_duration(setting: &Setting) -> GoDuration {
    GoDuration(setting.default_text(Platform::Kubernetes).to_owned())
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
