//! What the sources of signals report.

use crate::hpa::{Pod, PodMetrics};
use std::sync::Arc;

/// One report of a source. Error texts are shown to users, so they must hold no credentials.
#[derive(Clone, Debug, PartialEq)]
pub enum Reading {
    /// The CPU and memory usage of all pods, or why it could not be read.
    Usage(Result<Arc<Usage>, Arc<str>>),
    /// The result of polling a trigger.
    Trigger {
        /// [`super::TriggerSpec::name`].
        name: Arc<str>,
        /// Its value, or why it could not be read.
        value: Result<TriggerValue, Arc<str>>,
    },
    /// A trigger has announced that it is active. This holds until its next poll.
    Activated {
        /// [`super::TriggerSpec::name`].
        name: Arc<str>,
    },
}

/// A revision's pods and their usage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// All pods with their requests, including those without a sample yet.
    pub pods: Vec<Pod>,
    /// The samples.
    pub metrics: Vec<PodMetrics>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TriggerValue {
    /// The value, such as a queue's length. One that is not finite counts as a failure.
    pub value: f64,
    /// The target; it must be above zero.
    pub target: f64,
    /// What the target applies to.
    pub metric_type: MetricType,
    /// Whether the value is above the activation threshold.
    pub active: bool,
}

/// A trigger's `metricType`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MetricType {
    /// The target is the value per pod.
    #[default]
    AverageValue,
    /// The target is the value itself.
    Value,
}

impl MetricType {
    /// KEDA's name.
    pub const fn as_str(self) -> &'static str {
        match self {
            MetricType::AverageValue => "AverageValue",
            MetricType::Value => "Value",
        }
    }

    pub fn parse(name: &str) -> Option<MetricType> {
        [MetricType::AverageValue, MetricType::Value].into_iter().find(|kind| kind.as_str() == name)
    }
}
