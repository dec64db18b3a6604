//! An entry of `scaling.metrics`, in the form of a HorizontalPodAutoscaler's.

use super::schema::any_value;
use policy::hpa::{Resource, ResourceTarget};
use policy::signal::ResourceSpec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A target for CPU or memory.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MetricSpec {
    /// Which of the two other fields is set.
    pub(crate) r#type: MetricKind,
    /// The usage of the whole pod, without Zeroscale's sidecar.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) resource: Option<ResourceMetric>,
    /// The usage of one container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) container_resource: Option<ResourceMetric>,
}

#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MetricKind {
    Resource,
    ContainerResource,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ResourceMetric {
    /// The resource.
    #[schemars(extend("enum" = ["cpu", "memory"]))]
    pub(crate) name: String,
    /// The container's name, in a containerResource.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub(crate) container: Option<String>,
    /// The usage to aim for.
    pub(crate) target: MetricTarget,
}

#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MetricTarget {
    /// Which of the two other fields is set.
    pub(crate) r#type: TargetKind,
    /// Percent of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub(crate) average_utilization: Option<i32>,
    /// Usage per pod, such as 500m or 200Mi.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    #[schemars(schema_with = "any_value")]
    pub(crate) average_value: Value,
}

#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TargetKind {
    Utilization,
    AverageValue,
}

impl MetricSpec {
    /// The error is the field's path below the entry, and its problem.
    pub(super) fn spec(&self) -> Result<ResourceSpec, (String, &'static str)> {
        let (key, metric) = match self.r#type {
            MetricKind::Resource => ("resource", &self.resource),
            MetricKind::ContainerResource => ("containerResource", &self.container_resource),
        };
        let invalid = |field: &str, problem| (format!("{key}{field}"), problem);
        let ResourceMetric { name, container, target } = metric.as_ref().ok_or(invalid("", "required by the type"))?;
        if container.is_some() != (self.r#type == MetricKind::ContainerResource) {
            return Err(invalid(".container", "must be set in a containerResource, and only there"));
        }
        let target = match target.r#type {
            TargetKind::Utilization => ResourceTarget::Utilization(
                target.average_utilization.ok_or(invalid(".target.averageUtilization", "required by the type"))?,
            ),
            TargetKind::AverageValue => {
                let value = &target.average_value;
                let amount = value.as_str().map_or_else(|| thousandths(&value.to_string()), thousandths);
                let invalid = invalid(".target.averageValue", "must be a quantity above zero, such as 500m or 200Mi");
                ResourceTarget::AverageValue(amount.filter(|amount| *amount > 0).ok_or(invalid)?)
            }
        };
        let resource = Resource::parse(name).ok_or(invalid(".name", "must be cpu or memory"))?;
        Ok(ResourceSpec { resource, container: container.as_deref().map(Into::into), target })
    }
}

/// A quantity in millicores or thousandths of a byte, rounded up as Kubernetes does.
pub fn thousandths(quantity: &str) -> Option<i64> {
    // Rounding to billionths first keeps a floating-point error from adding one.
    model::quantity::parse(quantity).map(|amount| ((amount * 1e9).round() / 1e6).ceil() as i64)
}
