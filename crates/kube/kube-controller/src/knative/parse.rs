//! From the JSON of Knative's resources to the types of the `knative` crate.

use super::objects::{CONFIGURATION_LABEL, REVISION_LABEL, configuration_key, revision_key, target_key};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use knative::annotations::{Reachability, keys};
use knative::conditions::{Condition, Conditions, Truth};
use knative::metric::{MetricSpec, MetricStatus};
use knative::object::{Kind, METRIC, Meta, ObjectRef, POD_AUTOSCALER, SERVERLESS_SERVICE};
use knative::pa::{self, PaSpec, PaStatus, PodAutoscaler};
use knative::sks::{self, Protocol, ServerlessService, SksSpec, SksStatus};
use kube::ResourceExt;
use kube::api::DynamicObject;
use kube_api::cache::Key;
use kube_api::client::errors::without_values;
use kube_api::names::PROFILE_ANNOTATION;
use model::moment::Moment;
use model::profile::Profile;
use model::service::Path;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// A resource of Knative's.
pub(super) trait Resource: Send + Sync + PartialEq + Sized {
    const KIND: Kind;

    /// The error names the invalid field.
    fn parse(object: &DynamicObject) -> Result<Self, String>;

    /// The keys under which the cache indexes it.
    fn keys(&self) -> Vec<Key> {
        Vec::new()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Metric {
    pub(super) generation: i64,
    pub(super) spec: MetricSpec,
    pub(super) status: MetricStatus,
    pub(super) profile: Profile,
    /// Shared by the revisions of a Configuration.
    configuration: Option<Key>,
}

/// The fields of a PodAutoscaler, a ServerlessService and a Metric together. Fields with the same name have one type.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    container_concurrency: u32,
    reachability: String,
    protocol_type: String,
    #[serde(alias = "objectRef")]
    scale_target_ref: Reference,
    mode: String,
    num_activators: u32,
    stable_window: u64,
    panic_window: u64,
    scrape_target: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Reference {
    api_version: String,
    kind: String,
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    observed_generation: i64,
    conditions: Vec<StoredCondition>,
    desired_scale: Option<i32>,
    actual_scale: Option<u32>,
    service_name: String,
    metrics_service_name: String,
    private_service_name: String,
    annotations: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StoredCondition {
    r#type: String,
    status: String,
    severity: String,
    reason: String,
    message: String,
    last_transition_time: Option<Time>,
}

impl Resource for PodAutoscaler {
    const KIND: Kind = POD_AUTOSCALER;

    fn parse(object: &DynamicObject) -> Result<PodAutoscaler, String> {
        let Fields { spec, status } = fields(object)?;
        let mut pa = PodAutoscaler {
            meta: meta(object),
            spec: PaSpec {
                container_concurrency: spec.container_concurrency,
                reachability: Reachability::parse(&spec.reachability),
                protocol: Protocol::parse(&spec.protocol_type),
                target: spec.scale_target_ref.into(),
            },
            status: PaStatus {
                desired_scale: status.desired_scale,
                actual_scale: status.actual_scale,
                service_name: status.service_name,
                metrics_service_name: status.metrics_service_name,
                observed_generation: status.observed_generation,
                conditions: conditions(pa::NEEDED, status.conditions, object),
            },
        };
        // Knative fills in the default of the metric annotation before it copies the annotations to the Metric.
        let metric = pa.requested_scaling().metric().to_owned();
        pa.meta.annotations.insert(keys::METRIC.name.to_owned(), metric);
        Ok(pa)
    }

    fn keys(&self) -> Vec<Key> {
        let namespace = &self.meta.namespace;
        let revision = self.meta.labels.get(REVISION_LABEL).map(|revision| revision_key(namespace, revision));
        revision.into_iter().chain([target_key(namespace, &self.spec.target.name)]).collect()
    }
}

impl Resource for ServerlessService {
    const KIND: Kind = SERVERLESS_SERVICE;

    fn parse(object: &DynamicObject) -> Result<ServerlessService, String> {
        let Fields { spec, status } = fields(object)?;
        Ok(ServerlessService {
            meta: Meta { generation: object.metadata.generation.unwrap_or_default(), ..Meta::default() },
            spec: SksSpec {
                path: if spec.mode == sks::mode(Path::Direct) { Path::Direct } else { Path::Activator },
                num_activators: spec.num_activators,
                target: spec.scale_target_ref.into(),
                protocol: Protocol::parse(&spec.protocol_type),
            },
            status: SksStatus {
                service_name: status.service_name,
                private_service_name: status.private_service_name,
                observed_generation: status.observed_generation,
                conditions: conditions(sks::NEEDED, status.conditions, object),
            },
        })
    }
}

impl Resource for Metric {
    const KIND: Kind = METRIC;

    fn keys(&self) -> Vec<Key> {
        Vec::from_iter(self.configuration)
    }

    fn parse(object: &DynamicObject) -> Result<Metric, String> {
        let Fields { spec, status } = fields(object)?;
        let configuration = object.labels().get(CONFIGURATION_LABEL);
        Ok(Metric {
            profile: status.annotations.get(PROFILE_ANNOTATION).map(|text| Profile::parse(text)).unwrap_or_default(),
            configuration: configuration.map(|name| configuration_key(&object.namespace().unwrap_or_default(), name)),
            generation: object.metadata.generation.unwrap_or_default(),
            spec: MetricSpec {
                stable_window: Duration::from_nanos(spec.stable_window),
                panic_window: Duration::from_nanos(spec.panic_window),
                scrape_target: spec.scrape_target,
            },
            status: MetricStatus {
                observed_generation: status.observed_generation,
                conditions: conditions(&[], status.conditions, object),
            },
        })
    }
}

impl From<Reference> for ObjectRef {
    fn from(Reference { api_version, kind, name }: Reference) -> ObjectRef {
        ObjectRef { api_version, kind, name }
    }
}

fn fields(object: &DynamicObject) -> Result<Fields, String> {
    serde_path_to_error::deserialize(&object.data)
        .map_err(|error| format!("{}: {}", error.path(), without_values(error.inner())))
}

fn meta(object: &DynamicObject) -> Meta {
    let meta = &object.metadata;
    Meta {
        namespace: meta.namespace.clone().unwrap_or_default(),
        name: meta.name.clone().unwrap_or_default(),
        uid: meta.uid.clone().unwrap_or_default(),
        generation: meta.generation.unwrap_or_default(),
        labels: meta.labels.clone().unwrap_or_default(),
        annotations: meta.annotations.clone().unwrap_or_default(),
    }
}

/// A condition without a time is as old as its object.
fn conditions(needed: &'static [&'static str], stored: Vec<StoredCondition>, object: &DynamicObject) -> Conditions {
    let condition = |stored: StoredCondition| {
        let time = stored.last_transition_time.as_ref().or(object.metadata.creation_timestamp.as_ref());
        Condition {
            kind: stored.r#type,
            truth: [Truth::True, Truth::False]
                .into_iter()
                .find(|truth| truth.as_str() == stored.status)
                .unwrap_or(Truth::Unknown),
            info: stored.severity == "Info",
            reason: stored.reason,
            message: stored.message,
            since: Moment::from_unix_millis(time.map_or(0, |time| time.0.as_millisecond())),
        }
    };
    Conditions::restore(needed, stored.into_iter().map(condition))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_invalid_field_is_named() {
        let object = json!({"metadata": {"name": "a"}, "spec": {"containerConcurrency": -1}});
        let error = PodAutoscaler::parse(&serde_json::from_value(object).unwrap()).unwrap_err();
        assert!(error.starts_with("spec.containerConcurrency: "), "{error}");
    }
}
