//! Which manifests own `spec.replicas`, `spec.selector` and the fields of `spec.scaling`. Nothing else of
//! `managedFields` is read.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::api::ObjectMeta;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};
use std::borrow::Cow;
use std::collections::BTreeMap;

pub(crate) const REPLICAS: &str = "f:replicas";
pub const SELECTOR: &str = "f:selector";
const SCALING: &str = "f:scaling";
const APPLY: &str = "Apply";
/// The tools that write a whole manifest without server-side apply.
const MANIFEST_TOOLS: [&str; 7] = [
    "argocd-application-controller",
    "argocd-controller",
    "helm",
    "helm-controller",
    "kubectl-client-side-apply",
    "kubectl-create",
    "kubectl-replace",
];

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
    #[serde(rename = "f:scaling")]
    scaling: Option<BTreeMap<String, IgnoredAny>>,
}

/// The JSON of `managedFields` with only what this module reads, or `null` if that is nothing.
pub(crate) fn summary(managed_fields: &str) -> Cow<'static, str> {
    // Most objects, such as all pods, are not worth a second parse.
    if ![REPLICAS, SELECTOR, SCALING].iter().any(|field| managed_fields.contains(field)) {
        return "null".into();
    }
    let entries: Vec<Entry> = serde_json::from_str(managed_fields).unwrap_or_default();
    let mut kept = Vec::new();
    for Entry { manager, operation, fields, .. } in entries.into_iter().filter(|entry| entry.subresource.is_empty()) {
        let SpecFields { replicas, selector, scaling } = fields.spec;
        let is_applied = operation == APPLY;
        let mut spec = Map::new();
        if replicas.is_some() && (is_applied || MANIFEST_TOOLS.contains(&manager.as_str())) {
            spec.insert(REPLICAS.to_owned(), json!({}));
        }
        if selector.is_some() && is_applied {
            spec.insert(SELECTOR.to_owned(), json!({}));
        }
        if let Some(scaling) = scaling.filter(|_| is_applied) {
            spec.insert(SCALING.to_owned(), scaling.into_keys().map(|field| (field, json!({}))).collect());
        }
        if !spec.is_empty() {
            kept.push(json!({"manager": manager, "operation": operation, "fieldsV1": {"f:spec": spec}}));
        }
    }
    if kept.is_empty() { "null".into() } else { json!(kept).to_string().into() }
}

/// Each entry of a `summary`, with the fields of the spec that it owns.
fn owners(meta: &ObjectMeta) -> impl Iterator<Item = (&ManagedFieldsEntry, &Value)> {
    meta.managed_fields.iter().flatten().filter_map(|entry| Some((entry, &entry.fields_v1.as_ref()?.0["f:spec"])))
}

/// The field manager that has set `REPLICAS` or [`SELECTOR`] by server-side apply.
pub fn of<'a>(meta: &'a ObjectMeta, field: &str) -> Option<&'a str> {
    let mut appliers = owners(meta).filter(|(entry, _)| entry.operation.as_deref() == Some(APPLY));
    appliers.find(|(_, spec)| spec[field].is_object())?.0.manager.as_deref()
}

/// Whether the replicas were last written with a whole manifest, and not by a command such as `kubectl scale`.
pub(crate) fn are_replicas_from_manifest(meta: &ObjectMeta) -> bool {
    owners(meta).any(|(_, spec)| spec[REPLICAS].is_object())
}

/// Whether server-side apply has set this field of `spec.scaling`.
pub(crate) fn applies_scaling(meta: &ObjectMeta, field: &str) -> bool {
    owners(meta).any(|(_, spec)| spec[SCALING][format!("f:{field}")].is_object())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(manager: &str, operation: &str, fields: &Value) -> Value {
        json!({"manager": manager, "operation": operation, "time": "9999-12-31T23:59:59Z", "fieldsV1": fields})
    }

    fn summarized(entries: &Value) -> ObjectMeta {
        let managed_fields = serde_json::from_str(&summary(&entries.to_string())).unwrap();
        ObjectMeta { managed_fields, ..ObjectMeta::default() }
    }

    #[test]
    fn only_a_manifest_that_owns_the_spec_counts() {
        let spec = json!({"f:spec": {REPLICAS: {}, SCALING: {"f:maxScale": {}}}});
        let mut scale = entry("helm", "Apply", &spec);
        scale["subresource"] = "scale".into();
        let of_status = entry("operator", "Apply", &json!({"f:status": {REPLICAS: {}}}));
        assert_eq!(summary(&json!([entry("kubectl-patch", "Update", &spec), scale, of_status]).to_string()), "null");
        assert_eq!(summary(r#"{"f:replicas": 1}"#), "null");
        for (operation, applier) in [("Apply", Some("helm")), ("Update", None)] {
            let meta = summarized(&json!([of_status, entry("helm", operation, &spec)]));
            assert!(are_replicas_from_manifest(&meta));
            assert_eq!([REPLICAS, SELECTOR].map(|field| of(&meta, field)), [applier, None]);
            assert_eq!(["maxScale", "window"].map(|field| applies_scaling(&meta, field)), [applier.is_some(), false]);
        }
    }
}
