//! Metrics with their targets and readings, and the choice among the pod counts that the metrics propose.
//!
//! Values are in thousandths of the metric's unit. A reading is an `Err` with a message if its source failed.

use super::pods::{Pod, PodMetrics, Resource, Samples};
use super::replicas::propose;
use super::status::Reason;
use super::{Scale, Settings};
use model::moment::Moment;

/// A metric's target together with its current reading, or the error of its source.
#[derive(Clone, Copy, Debug)]
pub enum Metric<'a> {
    /// `Resource`, or `ContainerResource` if a container is named.
    Resource {
        resource: Resource,
        /// The only container that counts; `None` for the whole pod.
        container: Option<&'a str>,
        /// The target per pod.
        target: ResourceTarget,
        /// The workload's pods.
        pods: &'a [Pod],
        /// The pods' usage.
        usage: Result<&'a [PodMetrics], &'a str>,
    },
    /// `Pods`: a custom metric with one value per pod.
    Pods {
        name: &'a str,
        /// The target for the average over the pods, in thousandths.
        target: i64,
        /// The workload's pods.
        pods: &'a [Pod],
        /// The pods' values.
        samples: Result<&'a Samples, &'a str>,
    },
    /// `Object` or `External`: one value for the whole workload.
    Total {
        kind: TotalKind,
        name: &'a str,
        target: TotalTarget,
        /// The current value, in thousandths. [`super::total`] combines several series into one value.
        value: Result<i64, &'a str>,
        /// The number of ready pods, from [`super::ready_count`]. Only [`TotalTarget::Value`] needs it.
        ready: Option<i32>,
    },
    /// A demand stated in pods, such as a trigger's fallback. Kubernetes has no such metric; it counts as `External`.
    Replicas {
        /// The name of the source that demands the pods.
        name: &'a str,
        replicas: i32,
    },
    /// A metric whose specification cannot be used. `reason` is the failure reason of the type that was specified.
    Invalid { reason: Reason, message: &'a str },
}

/// The target for each pod's usage of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceTarget {
    /// Percent of the pods' requests.
    Utilization(i32),
    /// Usage per pod, in thousandths.
    AverageValue(i64),
}

/// The API that a workload-wide value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TotalKind {
    /// The custom metrics API.
    Object,
    /// The external metrics API.
    External,
}

/// The target of a workload-wide value, in thousandths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TotalTarget {
    /// A target for the value itself, which is assumed to fall as pods are added.
    Value(i64),
    /// A target for the value divided by the number of pods.
    AverageValue(i64),
}

/// One metric's proposed pod count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The pod count before stabilisation and limits.
    pub replicas: i32,
    /// The average per pod, or the whole value for [`TotalTarget::Value`], in thousandths.
    pub usage: i64,
    /// The usage in percent of the pods' requests, for [`ResourceTarget::Utilization`].
    pub utilization: Option<i32>,
}

/// Why a metric makes no proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricError {
    /// The reason for the `ScalingActive` condition.
    pub reason: Reason,
    /// The cause, for people.
    pub message: String,
}

/// The proposals of several metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Highest {
    /// Each metric's proposal, in the order of the metrics.
    pub proposals: Vec<Result<Proposal, MetricError>>,
    /// The index and count of the metric that wins; `None` if no metric proposes a count, or if a failed metric
    /// forbids scaling down.
    pub winner: Option<(usize, i32)>,
}

impl Highest {
    /// Returns the errors of the metrics that failed, in order.
    pub fn errors(&self) -> impl Iterator<Item = &MetricError> {
        self.proposals.iter().filter_map(|proposal| proposal.as_ref().err())
    }
}

impl Metric<'_> {
    /// Returns the metric's name in conditions and events.
    pub fn describe(&self) -> String {
        match *self {
            Metric::Resource { resource, container, target, .. } => {
                let kind = if container.is_some() { "container resource" } else { "resource" };
                let unit = match target {
                    ResourceTarget::Utilization(_) => " utilization (percentage of request)",
                    ResourceTarget::AverageValue(_) => "",
                };
                format!("{} {kind}{unit}", resource.as_str())
            }
            Metric::Pods { name, .. } => format!("pods metric {name}"),
            Metric::Total { kind: TotalKind::Object, name, .. } => format!("object metric {name}"),
            Metric::Total { kind: TotalKind::External, name, .. } => format!("external metric {name}"),
            Metric::Replicas { name, .. } => name.to_owned(),
            Metric::Invalid { .. } => "invalid metric".to_owned(),
        }
    }

    /// Returns whether the metric is an object or external metric, which has a value even while there are no pods.
    pub(super) fn is_workload_wide(&self) -> bool {
        match self {
            Metric::Total { .. } | Metric::Replicas { .. } => true,
            Metric::Resource { .. } | Metric::Pods { .. } => false,
            // Only the reason tells which type an invalid metric was meant to have.
            Metric::Invalid { reason, .. } => {
                matches!(reason, Reason::FailedGetObjectMetric | Reason::FailedGetExternalMetric)
            }
        }
    }

    /// Returns the reason to report if this metric fails.
    pub(super) fn failure_reason(&self) -> Reason {
        match *self {
            Metric::Resource { container: None, .. } => Reason::FailedGetResourceMetric,
            Metric::Resource { .. } => Reason::FailedGetContainerResourceMetric,
            Metric::Pods { .. } => Reason::FailedGetPodsMetric,
            Metric::Total { kind: TotalKind::Object, .. } => Reason::FailedGetObjectMetric,
            Metric::Total { .. } | Metric::Replicas { .. } => Reason::FailedGetExternalMetric,
            Metric::Invalid { reason, .. } => reason,
        }
    }
}

/// Picks the highest proposal. While any metric fails, the others may scale up but not down,
/// because the failed metric's proposal might be the highest.
pub fn highest(metrics: &[Metric<'_>], scale: &Scale, settings: &Settings, now: Moment) -> Highest {
    let proposals: Vec<_> = metrics.iter().map(|metric| propose(metric, scale, settings, now)).collect();
    let mut winner = highest_proposal(&proposals);
    let any_failed = proposals.iter().any(Result::is_err);
    let scales_down = winner.is_some_and(|(_, replicas)| replicas < scale.replicas);
    if any_failed && scales_down {
        winner = None;
    }
    Highest { proposals, winner }
}

/// Returns the index and the count of the highest proposal. The earlier metric wins a tie, except at zero:
/// Kubernetes uses zero to mean "no proposal yet", so any later proposal replaces a zero.
fn highest_proposal(proposals: &[Result<Proposal, MetricError>]) -> Option<(usize, i32)> {
    let mut winner = None;
    for (index, proposal) in proposals.iter().enumerate() {
        let Ok(proposal) = proposal else { continue };
        if winner.is_none_or(|(_, highest)| highest == 0 || proposal.replicas > highest) {
            winner = Some((index, proposal.replicas));
        }
    }
    winner
}
