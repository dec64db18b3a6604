//! An entry of `spec.needs`.

use super::Invalid;
use super::condition::Reason;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::Selector;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// One ScaledService of the same namespace by its name, or several by their labels.
#[derive(JsonSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "has(self.name) != has(self.selector)", "message": "set either name or selector"}
]))]
pub struct NeedSpec {
    /// Name of the ScaledService.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    name: Option<String>,
    /// Selects ScaledServices by their own labels. {} selects all others of the namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "label_selector")]
    selector: Option<LabelSelector>,
    /// Starts this workload only once they are ready, and stops them only after it. Default: they start together.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ready: bool,
}

/// What an entry stands for.
pub enum Needed<'a> {
    Name(&'a str),
    Selector(Selector),
}

impl NeedSpec {
    /// `index` is its place in `spec.needs`.
    pub fn needed(&self, index: usize) -> Result<Needed<'_>, Invalid> {
        match (&self.name, &self.selector) {
            (Some(name), None) => Ok(Needed::Name(name)),
            (None, Some(selector)) => match Selector::try_from(selector.clone()) {
                Ok(selector) => Ok(Needed::Selector(selector)),
                Err(error) => Err(invalid(index, ".selector", error.to_string())),
            },
            _ => Err(invalid(index, "", "set either name or selector")),
        }
    }
}

/// `field` is empty for the entry as a whole.
pub fn invalid(index: usize, field: &str, problem: impl Into<String>) -> Invalid {
    Invalid::new(Reason::InvalidSpec, format!("spec.needs[{index}]{field}"), problem)
}

fn label_selector(_: &mut SchemaGenerator) -> Schema {
    let text = |length: u32| json_schema!({"type": "string", "maxLength": length});
    let expression = json_schema!({
        "type": "object",
        "required": ["key", "operator"],
        "properties": {
            "key": text(317),
            "operator": {"type": "string", "enum": ["In", "NotIn", "Exists", "DoesNotExist"]},
            "values": {"type": "array", "maxItems": 256, "items": text(63)},
        },
    });
    json_schema!({
        "type": "object",
        "properties": {
            "matchLabels": {"type": "object", "maxProperties": 32, "additionalProperties": text(63)},
            "matchExpressions": {"type": "array", "maxItems": 32, "items": expression},
        },
    })
}
