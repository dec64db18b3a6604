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
        /// The trigger's value, or why it could not be read.
        value: Result<TriggerValue, Arc<str>>,
    },
    /// A trigger has announced that it is active. It counts as active until its next poll.
    Activated {
        /// [`super::TriggerSpec::name`].
        name: Arc<str>,
    },
}

/// A revision's pods and their usage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// All pods with their resource requests, including pods without a sample yet.
    pub pods: Vec<Pod>,
    /// The pods' usage samples.
    pub metrics: Vec<PodMetrics>,
}

/// The result of a successful poll of a trigger.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TriggerValue {
    /// The value, such as a queue's length. A value that is not finite counts as a failure.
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
    /// The target applies to the value divided by the pods.
    #[default]
    AverageValue,
    /// The target applies to the whole value.
    Value,
}

impl MetricType {
    /// Returns the name that KEDA uses.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            MetricType::AverageValue => "AverageValue",
            MetricType::Value => "Value",
        }
    }

    pub fn parse(name: &str) -> Option<MetricType> {
        [MetricType::AverageValue, MetricType::Value].into_iter().find(|kind| kind.as_str() == name)
    }
}
