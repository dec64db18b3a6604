//! Fields of the spec and the status that the released structs cannot gain.

use super::{Invalid, PortRef, Route, ServiceRef};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) type Labels = BTreeMap<String, String>;

const KEDA_PAUSED: &str = "autoscaling.keda.sh/paused";
const KEDA_PAUSED_REPLICAS: &str = "autoscaling.keda.sh/paused-replicas";
const REPLICAS_MAX: u32 = 100_000;

#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AddedSpec {
    /// Further HTTP ports, of the same Service or of others, whose requests wake the workload and are counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub(crate) additional_ports: Vec<AdditionalPort>,
    /// Where the sidecar connects to the app. With loopback, the app sees every request come from 127.0.0.1.
    /// Default: status.appAddress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) app_address: Option<AppAddress>,
    /// The sidecar's requests and limits. Default: the chart's, fitted to the namespace's LimitRanges and quotas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub(crate) sidecar_resources: Option<Value>,
    /// Leaves the replicas as they are, whatever the load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) paused: Option<bool>,
    /// Holds the replicas at this number, whatever the load. At 0, requests get 503.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = REPLICAS_MAX))]
    pub(crate) paused_replicas: Option<u32>,
}

/// A port of a Service in the same namespace.
#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AdditionalPort {
    /// Name of the Service. Default: service.name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = super::spec::NAME))]
    service: Option<String>,
    /// Number or name of its port. Needed only if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<PortRef>,
}

impl AdditionalPort {
    pub(crate) fn of(&self, main: &ServiceRef) -> ServiceRef {
        ServiceRef { name: self.service.as_ref().unwrap_or(&main.name).clone(), port: self.port.clone() }
    }
}

#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum AppAddress {
    Pod,
    Loopback,
}

#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AddedStatus {
    /// What spec.additionalPorts resolved to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) additional_routes: Vec<Route>,
    /// The default of spec.appAddress: pod, or loopback if a release without that field has managed the object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) app_address: Option<AppAddress>,
    /// The Service's selector, if it picks only some of the workload's pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "labels")]
    pub(crate) service_selector: Option<Labels>,
    /// The last pod template that was tried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) template: Option<TriedTemplate>,
    /// Set while new pods get no sidecar, because pods with one did not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sidecar_fallback: Option<SidecarFallback>,
    /// What NetworkPolicies saw of the last pod, by which they are applied at zero. Set if the namespace has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_pod: Option<PodTraits>,
    /// The Services' cluster IPs, if a NetworkPolicy restricts their callers. Other namespaces' routes and
    /// triggers cannot reach them or the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) restricted_addresses: Vec<String>,
    /// Set while the last pod dozes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) doze: Option<DozeStatus>,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DozeStatus {
    /// When it began.
    pub(crate) since: String,
    /// The app's memory before it was paged out.
    #[serde(rename = "beforeMiB", skip_serializing_if = "Option::is_none")]
    pub(crate) before_mib: Option<i64>,
    /// Its memory after the warm-up.
    #[serde(rename = "afterMiB", skip_serializing_if = "Option::is_none")]
    pub(crate) after_mib: Option<i64>,
    /// By how much its CPU and memory requests are lowered.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub(crate) given_back: Labels,
    /// Why less came back than could have: a message for each reason code.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub(crate) problems: Labels,
}

#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct PodTraits {
    /// The pod's labels.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub(crate) labels: Labels,
    /// Its named ports.
    #[serde(default)]
    #[schemars(schema_with = "numbers")]
    pub(crate) ports: BTreeMap<String, i64>,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct TriedTemplate {
    /// Identifies the template.
    pub(crate) hash: String,
    /// Why its pod did not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) failure: Option<String>,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SidecarFallback {
    /// What went wrong.
    pub(crate) cause: String,
    /// Identifies the spec, pod template and chart values that it went wrong with. A change of any ends the fallback.
    pub(crate) hash: String,
    /// When the sidecar is tried again.
    pub(crate) until: String,
}

/// Load does not change the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pause {
    /// They stay as they are, and may be changed by hand.
    Current,
    At(u32),
}

impl AddedSpec {
    /// The fields, or else KEDA's annotations.
    pub(crate) fn pause(&self, annotations: &Labels) -> Result<Option<Pause>, Invalid> {
        let invalid = |key, problem: &str| Invalid::new("InvalidSpec", format!("metadata.annotations[{key}]"), problem);
        let replicas = annotations.get(KEDA_PAUSED_REPLICAS).map(|text| {
            let number = text.trim().parse().ok().filter(|number| *number <= REPLICAS_MAX);
            number.ok_or_else(|| invalid(KEDA_PAUSED_REPLICAS, &format!("must be a number from 0 to {REPLICAS_MAX}")))
        });
        if let Some(replicas) = self.paused_replicas.map(Ok).or(replicas) {
            return Ok(Some(Pause::At(replicas?)));
        }
        // The spellings of Go's `ParseBool`, which KEDA uses.
        match annotations.get(KEDA_PAUSED).map(|text| text.trim().to_ascii_lowercase()).as_deref() {
            _ if self.paused == Some(true) => Ok(Some(Pause::Current)),
            Some("true" | "t" | "1") => Ok(Some(Pause::Current)),
            Some("false" | "f" | "0") | None => Ok(None),
            Some(_) => Err(invalid(KEDA_PAUSED, "must be true or false")),
        }
    }
}

/// Adds the fields of `T` to the schema of a released struct.
pub(super) fn add_fields<T: JsonSchema>(schema: &mut Schema) {
    let mut generator = SchemaSettings::openapi3().with(|settings| settings.inline_subschemas = true).into_generator();
    let added = T::json_schema(&mut generator).remove("properties").unwrap_or_default();
    json_patch::merge(schema.ensure_object().entry("properties").or_insert(Value::Null), &added);
}

fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "additionalProperties": {"type": "string"}})
}

fn numbers(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "additionalProperties": {"type": "integer"}})
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn fields_and_kedas_annotations_pause() {
        let current = Ok(Some(Pause::Current));
        let at = |replicas| Ok(Some(Pause::At(replicas)));
        for (spec, annotations, expected) in [
            (json!({}), json!({KEDA_PAUSED: "false"}), Ok(None)),
            (json!({"paused": true}), json!({KEDA_PAUSED: "false"}), current),
            (json!({"paused": false}), json!({KEDA_PAUSED: "True"}), current),
            (json!({}), json!({KEDA_PAUSED: "true", KEDA_PAUSED_REPLICAS: " 2"}), at(2)),
            (json!({"pausedReplicas": 0}), json!({KEDA_PAUSED_REPLICAS: "2"}), at(0)),
            (json!({}), json!({KEDA_PAUSED: "yes"}), Err(KEDA_PAUSED)),
            (json!({}), json!({KEDA_PAUSED_REPLICAS: "-1"}), Err(KEDA_PAUSED_REPLICAS)),
        ] {
            let pause = from_value::<AddedSpec>(spec).unwrap().pause(&from_value(annotations).unwrap());
            assert_eq!(pause.map_err(|it| it.field), expected.map_err(|key| format!("metadata.annotations[{key}]")));
        }
    }
}
