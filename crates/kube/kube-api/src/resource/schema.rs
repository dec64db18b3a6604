//! The parts of the CRD's schema that no attribute can express.

use model::settings::Setting;
use schemars::{Schema, SchemaGenerator, json_schema};

/// The schema's stand-in for a bound that only guards against overflow.
const NUMBER_MAX: f64 = 1e9;

pub(super) fn minimum(setting: &Setting) -> f64 {
    *setting.range.start()
}

pub(super) fn maximum(setting: &Setting) -> f64 {
    setting.range.end().min(NUMBER_MAX)
}

/// Removes what the API server rejects or warns about in the schemas of other crates' types, and bounds
/// their integers, since one object that does not decode would stop the watch of all of them.
pub(super) fn structural(schema: &mut Schema) {
    // Without it, the API server would drop every key of a map.
    let is_bounded_map = schema.get("maxProperties").is_some();
    if !is_bounded_map {
        schema.remove("additionalProperties");
    }
    let format = schema.get("format").and_then(|format| format.as_str()).unwrap_or_default().to_owned();
    if matches!(format.as_str(), "int32" | "uint32") {
        schema.ensure_object().entry("minimum").or_insert(i32::MIN.into());
        schema.ensure_object().entry("maximum").or_insert(i32::MAX.into());
    }
    if matches!(format.as_str(), "uint16" | "uint32") {
        schema.remove("format");
    }
}

/// No structural schema admits both fractions and text.
pub(super) fn any_value(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"x-kubernetes-preserve-unknown-fields": true})
}

pub(super) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

pub(super) fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "additionalProperties": {"type": "string"}})
}

pub(super) fn numbers(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "additionalProperties": {"type": "integer"}})
}
