//! Who has set `spec.replicas` or `spec.selector` by server-side apply. Nothing else of `managedFields` is read.

use kube::api::ObjectMeta;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use std::borrow::Cow;

pub(crate) const REPLICAS: &str = "f:replicas";
pub const SELECTOR: &str = "f:selector";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    manager: String,
    operation: String,
    subresource: String,
    #[serde(rename = "fieldsV1")]
    fields: Fields,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    #[serde(rename = "f:spec")]
    spec: SpecFields,
}

#[derive(Default, Deserialize)]
struct SpecFields {
    #[serde(rename = "f:replicas")]
    replicas: Option<IgnoredAny>,
    #[serde(rename = "f:selector")]
    selector: Option<IgnoredAny>,
}

/// The JSON of `managedFields` with only what [`of`] reads, or `null` if that is nothing.
pub(crate) fn summary(managed_fields: &str) -> Cow<'static, str> {
    // Most objects, such as all pods, are not worth a second parse.
    if !managed_fields.contains(REPLICAS) && !managed_fields.contains(SELECTOR) {
        return "null".into();
    }
    let entries: Vec<Entry> = serde_json::from_str(managed_fields).unwrap_or_default();
    let mut kept = Vec::new();
    for entry in entries.iter().filter(|entry| entry.operation == "Apply" && entry.subresource.is_empty()) {
        let SpecFields { replicas, selector } = entry.fields.spec;
        for (field, _) in [(REPLICAS, replicas), (SELECTOR, selector)].iter().filter(|(_, owned)| owned.is_some()) {
            kept.push(json!({"manager": entry.manager, "operation": "Apply", "fieldsV1": {"f:spec": {*field: {}}}}));
        }
    }
    if kept.is_empty() { "null".into() } else { json!(kept).to_string().into() }
}

/// The field manager that has applied `REPLICAS` or [`SELECTOR`], from a `summary`.
pub fn of<'a>(meta: &'a ObjectMeta, field: &str) -> Option<&'a str> {
    let mut entries = meta.managed_fields.iter().flatten();
    entries
        .find(|entry| entry.fields_v1.as_ref().is_some_and(|fields| fields.0["f:spec"][field].is_object()))?
        .manager
        .as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_applier_of_the_spec_counts() {
        let entry = |manager: &str, operation: &str, part: &str| json!({"manager": manager, "operation": operation, "time": "9999-12-31T23:59:59Z", "fieldsV1": {part: {REPLICAS: {}}}});
        let others = [entry("kubectl", "Update", "f:spec"), entry("operator", "Apply", "f:status")];
        assert_eq!(summary(&json!(others).to_string()), "null");
        assert_eq!(summary(r#"{"f:replicas": 1}"#), "null");
        let all = json!([others[0], others[1], entry("helm", "Apply", "f:spec")]);
        let managed_fields = serde_json::from_str(&summary(&all.to_string())).unwrap();
        let meta = ObjectMeta { managed_fields, ..ObjectMeta::default() };
        assert_eq!([REPLICAS, SELECTOR].map(|field| of(&meta, field)), [Some("helm"), None]);
    }
}
