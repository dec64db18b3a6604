//! What the controller writes.

use super::Labels;
use super::condition::{Condition, ConditionType};
use super::schema::{labels, numbers};
use super::spec::{AppAddress, PortRef, TargetRef};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const CURRENT_DEFAULTS: i64 = 3;

/// The observed state.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Status {
    /// The generation that this status describes.
    pub observed_generation: i64,
    /// The UID of the object that it describes. The binding in a status that was copied from another does not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
    /// The conditions in a word: Awake, Dozing, Asleep, Starting, Paused, Failing, Pending or Refused.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub state: String,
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
    /// What spec.additionalPorts resolved to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub additional_routes: Vec<Route>,
    /// Always pod. Without it, a rollback would make loopback the default of spec.appAddress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_address: Option<AppAddress>,
    /// The edition of the spec's defaults. The controller migrates an object that has less than 3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub defaults: Option<i64>,
    /// The Service's selector, if it picks only some of the workload's pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "labels")]
    pub service_selector: Option<Labels>,
    /// The pod template's labels for the keys of the saved selector, which follows the template when these change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "labels")]
    pub template_labels: Option<Labels>,
    /// Set if a Service has sessionAffinity: ClientIP, which the activators then carry out.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub client_affinity: bool,
    /// Set while pods from before the adoption may have connections that are not counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adopted_pods: Option<AdoptedPods>,
    /// Set while a refused spec names Services that have no selector. They lead straight to the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unbound: Option<Unbound>,
    /// What is known of the last pod template.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template: Option<TriedTemplate>,
    /// Set while new pods get no sidecar, because pods with one did not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sidecar_fallback: Option<SidecarFallback>,
    /// Set while a NetworkPolicy closes only the sidecar's port. The activators then connect to the app's port.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sidecar_blocked: bool,
    /// Identifies the spec, pod template and chart values with which a pod has been ready beside its sidecar.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sidecar_proven: Option<String>,
    /// What the last valid spec.needs resolved to. These stay needed while an entry is invalid.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<ResolvedNeed>,
    /// The pods that a StatefulSet runs with, unless the spec leaves their number to the load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<i64>,
    /// The volume claim for whose sake the workload gets only one pod at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_claim: Option<String>,
    /// Set while the workload has replicas that Zeroscale means to keep. A zero is then somebody else's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_replicas: bool,
    /// When a step to zero was announced for pods without a sidecar. Activators hold new requests for those pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sleep_announced: Option<String>,
    /// Set while the workload stays at a zero that somebody else has set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// What a sleep would harm, while that keeps the workload awake. The condition Compatible has the remedy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awake_for: Option<String>,
    /// What NetworkPolicies saw of the last pod, by which they are applied at zero. Set if the namespace has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_pod: Option<PodTraits>,
    /// The Services' cluster IPs, if a NetworkPolicy restricts their callers. Other namespaces' routes and
    /// triggers cannot reach them or the pods.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub restricted_addresses: Vec<String>,
    /// The activator ports whose callers a NetworkPolicy restricts. An activator refuses its own node there.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub restricted_ports: Vec<RestrictedPort>,
    /// Set while the object or its Service has guards, which only a route can enforce. All requests get 503.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub closed: bool,
    /// Set while a workload with needs must run whatever its load, for example to try a new template.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub kept_awake: bool,
    /// Set while the last pod dozes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doze: Option<DozeStatus>,
}

impl Status {
    pub fn condition(&self, kind: &ConditionType) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.r#type == *kind)
    }

    /// The status for the object with this UID. One from a backup has the original's activator ports.
    pub fn for_object(self, uid: Option<String>) -> Status {
        if self.uid.is_none() || self.uid == uid {
            return Status { uid, ..self };
        }
        let Status { defaults, app_address, members, .. } = self;
        Status { uid, defaults, app_address, members, ..Status::default() }
    }
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolvedNeed {
    /// Name of the ScaledService.
    pub name: String,
    /// Whether the workload waits for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ready: bool,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestrictedPort {
    /// Its number.
    #[schemars(with = "i32", range(min = 1, max = 65_535))]
    pub activator_port: u16,
    /// The addresses that the policies admit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<AddressRange>,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressRange {
    /// As in a NetworkPolicy's ipBlock.
    pub cidr: String,
    /// The parts of it that are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<String>,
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
    pub fn service(&self) -> Option<&str> {
        self.route.as_ref().map(|route| route.service.as_str())
    }
}

/// Services that are not taken over, but whose endpoints nobody else would write.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unbound {
    /// Their names.
    pub services: Vec<String>,
    /// The workload that they lead to.
    pub target: TargetRef,
    /// Label selector of its pods.
    pub selector: String,
}

/// The pods that served before the Service was taken over.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AdoptedPods {
    /// How many there were.
    pub count: i64,
    /// When the newest of them was created.
    pub created_until: String,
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
    /// Its number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<i64>,
    /// The app's port.
    pub target_port: PortRef,
    /// The app's protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) app_protocol: Option<String>,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DozeStatus {
    /// When it began.
    pub since: String,
    /// The app's memory before it was paged out.
    #[serde(rename = "beforeMiB", skip_serializing_if = "Option::is_none")]
    pub before_mib: Option<i64>,
    /// Its memory after the warm-up.
    #[serde(rename = "afterMiB", skip_serializing_if = "Option::is_none")]
    pub after_mib: Option<i64>,
    /// By how much its CPU and memory requests are lowered.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub given_back: Labels,
    /// Why less came back than could have: a message for each reason code.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub problems: Labels,
}

#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PodTraits {
    /// The pod's labels.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub labels: Labels,
    /// Its named ports.
    #[serde(default)]
    #[schemars(schema_with = "numbers")]
    pub ports: BTreeMap<String, i64>,
}

#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TriedTemplate {
    /// Identifies the template.
    pub hash: String,
    /// Set until a pod with it has become available or has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub untried: bool,
    /// Why its pod did not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// That pod's pod-template-hash or controller-revision-hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// When its first failing pod was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_since: Option<String>,
    /// When the last attempt was given up. The next follows after a back-off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub given_up_at: Option<String>,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SidecarFallback {
    /// What went wrong.
    pub cause: String,
    /// Identifies the spec, pod template and chart values that it went wrong with. A change of any ends the fallback.
    pub hash: String,
    /// When the sidecar is tried again.
    pub until: String,
    /// Set if the cause is a crash of the app. The fallback then ends if the app also crashes without the sidecar.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub after_crash: bool,
}
