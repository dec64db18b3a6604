//! Tables from the schemas, which other tests generate from the types.

use super::{code, table};
use crate::read;
use serde_json::Value;

const HEADINGS: [&str; 3] = ["Field", "Default", "Meaning"];

/// The fields of the status that only Zeroscale reads.
const RECORDS: [&str; 16] = [
    "additionalRoutes",
    "clientAffinity",
    "keepsReplicas",
    "keptAwake",
    "lastPod",
    "needs",
    "restrictedAddresses",
    "serviceSelector",
    "sidecarBlocked",
    "sidecarFallback",
    "sidecarProven",
    "sleepAnnounced",
    "template",
    "templateLabels",
    "uid",
    "unbound",
];

pub(super) fn of_scaled_service() -> String {
    let definition: Value = serde_saphyr::from_str(&read("deploy/helm/zeroscale/templates/crd.yaml")).unwrap();
    let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"];
    let [mut spec, mut status] = [Vec::new(), Vec::new()];
    add_fields("", &schema["spec"], 3, &mut spec);
    // Only Zeroscale reads the inner fields of the status.
    add_fields("", &schema["status"], 1, &mut status);
    let mut text = "## `spec`\n\n".to_owned();
    text += &format!("These fields are [settings](settings.md): {}.\n\n", take_names(&mut spec, is_setting));
    text += &format!("[Triggers](triggers.md#fields) describes {}.\n\n", take_names(&mut spec, is_of_triggers));
    text += &table(HEADINGS, spec);
    text += "## `status`\n\n";
    text += &format!("Zeroscale keeps its own records in {}.\n\n", take_names(&mut status, is_record));
    text + &table(HEADINGS, status)
}

/// Removes the rows of some fields, and returns their names as a list for a sentence.
fn take_names(rows: &mut Vec<[String; 3]>, is_taken: fn(&str) -> bool) -> String {
    Vec::from_iter(rows.extract_if(.., |row| is_taken(&row[0])).map(|[name, ..]| name)).join(", ")
}

fn is_of_triggers(field: &str) -> bool {
    ["`triggers", "`fallback", "`pollingInterval", "`cooldownPeriod"].iter().any(|start| field.starts_with(start))
}

fn is_record(field: &str) -> bool {
    RECORDS.iter().any(|name| code(name) == field)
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
