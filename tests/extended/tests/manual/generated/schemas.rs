//! Tables from the schemas, which other tests generate from the types.

use super::{code, table};
use crate::read;
use serde_json::Value;

pub(super) fn of_scaled_service() -> String {
    let definition: Value = serde_saphyr::from_str(&read("deploy/helm/zeroscale/templates/crd.yaml")).unwrap();
    let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"];
    let mut text = String::new();
    // Only Zeroscale reads the inner fields of the status.
    for (part, depth) in [("spec", 3), ("status", 1)] {
        let mut rows = Vec::new();
        add_fields("", &schema[part], depth, &mut rows);
        text += &format!("## `{part}`\n\n");
        let settings = Vec::from_iter(rows.extract_if(.., |row| is_setting(&row[0])).map(|[name, ..]| name));
        if !settings.is_empty() {
            text += &format!("These fields are [settings](settings.md): {}.\n\n", settings.join(", "));
        }
        text += &table(["Field", "Default", "Meaning"], rows);
    }
    text
}

fn is_setting(field: &str) -> bool {
    model::settings::ALL.iter().any(|setting| code(setting.resource) == field)
}

fn add_fields(parent: &str, schema: &Value, depth: usize, rows: &mut Vec<[String; 3]>) {
    let required = schema["required"].as_array().cloned().unwrap_or_default();
    // Kubernetes' own types, such as a selector, come without descriptions.
    let fields = schema["properties"].as_object().into_iter().flatten();
    for (name, field) in fields.filter(|(_, field)| field["description"].is_string()) {
        let default = match &field["default"] {
            Value::Null if required.contains(&name.as_str().into()) => "required".to_owned(),
            Value::Null | Value::Object(_) | Value::Array(_) => String::new(),
            Value::String(text) => code(text),
            other => code(other.to_string().trim_end_matches(".0")),
        };
        let mut meaning = field["description"].as_str().unwrap_or_default().replace('\n', " ");
        if let Some(choices) = field["enum"].as_array() {
            meaning +=
                &format!(" One of {}.", Vec::from_iter(choices.iter().filter_map(Value::as_str).map(code)).join(", "));
        }
        rows.push([code(&format!("{parent}{name}")), default, meaning]);
        match field.get("items") {
            _ if depth == 1 => {}
            Some(items) => add_fields(&format!("{parent}{name}[]."), items, depth - 1, rows),
            None => add_fields(&format!("{parent}{name}."), field, depth - 1, rows),
        }
    }
}

/// The settings have a table of their own.
pub(super) fn of_short_form() -> String {
    let schema: Value = serde_json::from_str(&read("docs/apps.schema.json")).unwrap();
    let keys = schema["properties"]["apps"]["additionalProperties"]["properties"].as_object().unwrap();
    let others = keys.iter().filter(|(key, _)| model::settings::ALL.iter().all(|setting| setting.name != *key));
    table(["Key", "Meaning"], others.map(|(key, it)| [code(key), it["description"].as_str().unwrap().to_owned()]))
}
