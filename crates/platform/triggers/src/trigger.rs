//! An entry of KEDA's `triggers:` list, as users write it.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// An event source to scale on, in the form of a KEDA trigger.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Trigger {
    /// One of prometheus, redis, redis-streams, cron, metrics-api, external, external-push, cpu and memory.
    #[serde(rename = "type")]
    pub kind: String,
    /// Identifies the trigger in status, logs and `why`. Defaults to its type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// AverageValue (the default) or Value; for cpu and memory, Utilization or AverageValue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metric_type: Option<String>,
    /// The settings of this type, under KEDA's keys.
    #[serde(default, deserialize_with = "scalars")]
    #[schemars(schema_with = "any_object")]
    pub metadata: BTreeMap<String, String>,
    /// Where the credentials are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication_ref: Option<AuthenticationRef>,
    /// Accepted for compatibility. Decisions always use the latest poll.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub use_cached_metrics: Option<bool>,
}

/// Names a Secret whose keys are the trigger's parameters, or a TriggerAuthentication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AuthenticationRef {
    /// Name of an object in the service's namespace.
    pub name: String,
    /// Secret or TriggerAuthentication. By default a TriggerAuthentication if one has this name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
}

/// Why a trigger is refused. It never contains the field's value, which may be a credential.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct Invalid {
    /// The field's path, such as `triggers[1].metadata.listName`.
    pub field: String,
    pub problem: String,
}

impl Invalid {
    pub(crate) fn new(field: impl Into<String>, problem: impl Into<String>) -> Invalid {
        Invalid { field: field.into(), problem: problem.into() }
    }

    /// Makes the path relative to the list.
    pub(crate) fn at(self, index: usize) -> Invalid {
        Invalid { field: format!("triggers[{index}].{}", self.field), ..self }
    }
}

/// Omits the metadata's values, which may be credentials.
impl fmt::Debug for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trigger")
            .field("kind", &self.kind)
            .field("name", &self.name)
            .field("metadata", &self.metadata.keys())
            .finish_non_exhaustive()
    }
}

/// KEDA requires strings, but people write `threshold: 10` and `enableTLS: true`.
fn scalars<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, String>, D::Error> {
    let entries = Option::<BTreeMap<String, Value>>::deserialize(deserializer)?.unwrap_or_default();
    let text = |value| match value {
        Value::String(text) => text,
        Value::Null => String::new(),
        other => other.to_string(),
    };
    Ok(entries.into_iter().map(|(key, value)| (key, text(value))).collect())
}

fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}
