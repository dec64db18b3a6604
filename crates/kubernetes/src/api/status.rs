//! What the controller writes.

use super::{PortRef, TargetRef};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The observed state.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = super::added::add_fields::<super::AddedStatus>)]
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
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RequestPath {
    /// At the activators.
    Activator,
    /// At the pods.
    Direct,
}

/// A change of the desired number of pods.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    /// The workload.
    pub target: TargetRef,
    /// The workload's resource name in API paths.
    #[schemars(regex(pattern = "^[-a-z0-9]+$"))]
    pub resource: String,
    /// Label selector of the workload's pods.
    pub selector: String,
    /// The workload's replicas before it was taken over.
    pub original_replicas: i64,
    /// Absent for a worker.
    #[serde(flatten)]
    pub route: Option<Route>,
}

impl Binding {
    /// The name of the Service, unless the workload is a worker.
    pub(crate) fn service(&self) -> Option<&str> {
        self.route.as_ref().map(|route| route.service.as_str())
    }
}

/// The Service that leads to a workload.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Route {
    /// Name of the Service.
    pub service: String,
    /// The Service port that is scaled by.
    pub port: ScaledPort,
    /// The port on which the activators take this service's requests.
    #[schemars(with = "i32", range(min = 1, max = 65_535))]
    pub activator_port: u16,
}

/// The Service port that is scaled by.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
