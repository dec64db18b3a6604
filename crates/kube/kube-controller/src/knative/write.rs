//! The requests that carry out a plan, with the verbs that Knative's autoscaler uses.

use super::objects::{Family, Stored, api_resource};
use super::parse::Resource;
use k8s_openapi::api::apps::v1::Deployment;
use knative::metric::MetricStatus;
use knative::object::{Kind, METRIC, SERVERLESS_SERVICE};
use knative::pa::Write;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::{Api, Client};
use kube_api::client::calls::{code, post_params};
use kube_api::client::decode::Raw;
use kube_api::names;
use model::profile::Profile;
use serde_json::{Value, json};

pub(super) struct Writer<'a> {
    pub(super) client: &'a Client,
    pub(super) family: &'a Family,
}

impl Writer<'_> {
    pub(super) async fn apply(&self, write: &Write) -> kube::Result<()> {
        let family = self.family;
        let pa = self.family.pa();
        match write {
            Write::CreateSks(_) => self.create(SERVERLESS_SERVICE, write.body(pa)).await,
            Write::CreateMetric(_) => self.create(METRIC, write.body(pa)).await,
            Write::UpdateSks(spec) => self.update(family.sks.as_deref(), "spec", spec.json()).await,
            Write::UpdateMetric(spec) => self.update(family.metric.as_deref(), "spec", spec.json()).await,
            Write::Status(status) => {
                // Knative's schema requires both names, even while they are empty.
                let mut json = status.json();
                json["serviceName"] = json!(status.service_name);
                json["metricsServiceName"] = json!(status.metrics_service_name);
                self.update(Some(&*family.stored), "status", json).await
            }
            Write::Scale(_) => {
                let patch = Patch::<()>::Json(serde_json::from_value(write.body(pa)).map_err(kube::Error::SerdeError)?);
                let params = PatchParams { field_manager: Some(names::MANAGER.to_owned()), ..PatchParams::default() };
                let deployments = ApiResource::erase::<Deployment>(&());
                let api = Api::<Raw>::namespaced_with(self.client.clone(), &pa.meta.namespace, &deployments);
                match api.patch_scale(&pa.spec.target.name, &params, &patch).await {
                    // Older releases of Knative grant access to the Deployment, but not to its scale.
                    Err(error) if code(&error) == Some(403) => {
                        api.patch(&pa.spec.target.name, &params, &patch).await.map(drop)
                    }
                    result => result.map(drop),
                }
            }
        }
    }

    pub(super) async fn metric_status(&self, status: &MetricStatus, profile: Profile) -> kube::Result<()> {
        let mut json = status.json();
        if profile != Profile::default() {
            json["annotations"] = json!({names::PROFILE_ANNOTATION: profile.to_string()});
        }
        self.update(self.family.metric.as_deref(), "status", json).await
    }

    async fn create(&self, kind: Kind, object: Value) -> kube::Result<()> {
        let object = serde_json::from_value(object).map_err(kube::Error::SerdeError)?;
        self.api(kind).create(&post_params(), &object).await.map(drop)
    }

    /// Replaces the `spec` or the `status`. The cached version makes a stale write a conflict.
    async fn update<T: Resource>(&self, stored: Option<&Stored<T>>, field: &str, value: Value) -> kube::Result<()> {
        let Some(stored) = stored else { return Ok(()) };
        let mut object: DynamicObject = serde_json::from_str(&stored.json).map_err(kube::Error::SerdeError)?;
        object.data[field] = value;
        let api = self.api(T::KIND);
        let name = &self.family.pa().meta.name;
        let params = post_params();
        if field == "status" {
            api.replace_status(name, &params, &object).await.map(drop)
        } else {
            api.replace(name, &params, &object).await.map(drop)
        }
    }

    fn api(&self, kind: Kind) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.family.pa().meta.namespace, &api_resource(kind))
    }
}
