//! Common Kubernetes object metadata and its JSON form.

use super::conditions::{Condition, Conditions};
use model::moment::Moment;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The fields of `metadata` that reconciliation uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    pub namespace: String,
    /// The name, unique per kind and namespace.
    pub name: String,
    /// The UID, which owner references carry.
    pub uid: String,
    /// Counts changes of the spec.
    pub generation: i64,
    /// Labels, which children inherit.
    pub labels: BTreeMap<String, String>,
    /// Annotations, which children inherit.
    pub annotations: BTreeMap<String, String>,
}

/// A reference to an object in the same namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectRef {
    /// Group and version of the kind.
    pub api_version: String,
    pub kind: String,
    pub name: String,
}

impl ObjectRef {
    /// The reference as a spec field.
    pub(crate) fn json(&self) -> Value {
        json!({ "apiVersion": self.api_version, "kind": self.kind, "name": self.name })
    }
}

/// A child object that already exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Existing<T> {
    /// Its contents.
    pub is: T,
    /// Whether the object being reconciled owns it.
    pub owned: bool,
}

/// A resource type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// Group and version.
    pub api_version: &'static str,
    /// The `kind` field.
    pub name: &'static str,
}

pub const POD_AUTOSCALER: Kind =
    Kind { api_version: "autoscaling.internal.knative.dev/v1alpha1", name: "PodAutoscaler" };
pub const METRIC: Kind = Kind { api_version: "autoscaling.internal.knative.dev/v1alpha1", name: "Metric" };
pub const SERVERLESS_SERVICE: Kind =
    Kind { api_version: "networking.internal.knative.dev/v1alpha1", name: "ServerlessService" };
pub const SERVICE: Kind = Kind { api_version: "v1", name: "Service" };
pub const ENDPOINTS: Kind = Kind { api_version: "v1", name: "Endpoints" };

/// The metadata of a child object to create.
#[derive(Clone, Debug)]
pub(crate) struct Child<'a> {
    pub(crate) kind: Kind,
    pub(crate) name: &'a str,
    pub(crate) owner_kind: Kind,
    /// The owner, whose labels and annotations the child inherits.
    pub(crate) owner: &'a Meta,
    pub(crate) labels: &'a [(&'a str, &'a str)],
    /// An annotation that is not inherited.
    pub(crate) without: Option<&'a str>,
}

impl Child<'_> {
    /// As JSON, with `value` under the key `body`.
    pub(crate) fn json(&self, body: &str, value: Value) -> Value {
        let mut labels = self.owner.labels.clone();
        labels.extend(self.labels.iter().map(|(key, value)| (key.to_string(), value.to_string())));
        let mut annotations = self.owner.annotations.clone();
        if let Some(key) = self.without {
            annotations.remove(key);
        }
        json!({
            "apiVersion": self.kind.api_version,
            "kind": self.kind.name,
            "metadata": {
                "name": self.name,
                "namespace": self.owner.namespace,
                "labels": labels,
                "annotations": annotations,
                "ownerReferences": [{
                    "apiVersion": self.owner_kind.api_version,
                    "kind": self.owner_kind.name,
                    "name": self.owner.name,
                    "uid": self.owner.uid,
                    "controller": true,
                    "blockOwnerDeletion": true,
                }],
            },
            body: value,
        })
    }
}

/// The `conditions` field of a status. Times are truncated to seconds.
pub(crate) fn conditions_json(conditions: &Conditions) -> Value {
    conditions.iter().map(condition_json).collect()
}

fn condition_json(condition: &Condition) -> Value {
    let mut json = Map::new();
    let mut put = |key: &str, value: &str| {
        if !value.is_empty() {
            json.insert(key.to_owned(), value.into());
        }
    };
    put("type", &condition.kind);
    put("status", condition.truth.as_str());
    put("severity", if condition.info { "Info" } else { "" });
    put("reason", &condition.reason);
    put("message", &condition.message);
    put("lastTransitionTime", &timestamp(condition.since));
    Value::Object(json)
}

/// A moment as Kubernetes writes it: `2026-08-01T12:00:00Z`.
fn timestamp(moment: Moment) -> String {
    jiff::Timestamp::from_second(moment.unix_seconds()).expect("a Moment is within 293 years of 1970").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_written_in_utc_to_the_second() {
        let text = |millis| timestamp(Moment::from_unix_millis(millis));
        assert_eq!(text(0), "1970-01-01T00:00:00Z");
        assert_eq!(text(951_782_400_999), "2000-02-29T00:00:00Z");
        assert_eq!(text(1_767_225_599_000), "2025-12-31T23:59:59Z");
        assert_eq!(text(-1), "1969-12-31T23:59:59Z");
        assert_eq!(text(4_107_542_400_000), "2100-03-01T00:00:00Z");
    }
}
