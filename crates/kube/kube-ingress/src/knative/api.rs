//! The spec of a KIngress. Field order and omissions are those of Knative's Go types, because the
//! probe hash is taken over their JSON.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube_api::name::Name;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Default, PartialEq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) tls: Vec<Tls>,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) rules: Vec<Rule>,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) http_option: String,
}

#[derive(Default, PartialEq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Tls {
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) hosts: Vec<String>,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) secret_name: String,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) secret_namespace: String,
}

#[derive(Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Rule {
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) hosts: Vec<String>,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) visibility: String,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) http: Option<Http>,
}

#[derive(Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Http {
    pub(super) paths: Vec<Path>,
}

#[derive(Default, PartialEq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Path {
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) path: String,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) rewrite_host: String,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) headers: BTreeMap<String, HeaderMatch>,
    pub(super) splits: Vec<Split>,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) append_headers: BTreeMap<String, String>,
}

#[derive(Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct HeaderMatch {
    pub(super) exact: String,
}

#[derive(Default, PartialEq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Split {
    pub(super) service_namespace: String,
    pub(super) service_name: String,
    pub(super) service_port: IntOrString,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) percent: u32,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) append_headers: BTreeMap<String, String>,
}

impl Spec {
    /// The value that Knative's probes expect in `K-Network-Hash`.
    pub(super) fn hash(&self, name: &Name) -> String {
        let mut json = serde_json::to_string(self).unwrap_or_default();
        // Go's encoder escapes these, and they occur only inside strings.
        for special in ['<', '>', '&', '\u{2028}', '\u{2029}'] {
            json = json.replace(special, &format!("\\u{:04x}", u32::from(special)));
        }
        let sum = digest(&SHA256, format!("{json}{}{}", name.namespace, name.name).as_bytes());
        sum.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
    }
}
