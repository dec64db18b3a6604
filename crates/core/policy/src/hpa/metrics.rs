//! Metrics with their targets and readings, and the choice among the pod counts that the metrics propose.
//!
//! Values are in thousandths of the metric's unit.

use super::Settings;
use super::pods::{Pod, PodMetrics, Resource, Samples};
use super::replicas::propose;
use model::moment::Moment;

/// A metric's target together with its current reading.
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
        usage: &'a [PodMetrics],
    },
    /// `Pods`: a custom metric with one value per pod.
    Pods {
        /// The target for the average over the pods, in thousandths.
        target: i64,
        /// The workload's pods.
        pods: &'a [Pod],
        /// The pods' values.
        samples: &'a Samples,
    },
    /// `Object` or `External`: one value for the whole workload.
    Total {
        target: TotalTarget,
        /// The current value, in thousandths.
        value: i64,
        /// The number of ready pods, or `None` if there are no pods. Only [`TotalTarget::Value`] needs it.
        ready: Option<i32>,
    },
    /// A demand stated in pods, such as a trigger's fallback. Kubernetes has no such metric.
    Replicas(i32),
    /// A metric without a current reading. It keeps the count from falling.
    Unknown,
}

/// The target for each pod's usage of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceTarget {
    /// Percent of the pods' requests.
    Utilization(i32),
    /// Usage per pod, in thousandths.
    AverageValue(i64),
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

/// The proposals of several metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Highest {
    /// Each metric's proposal, or why it makes none, in the order of the metrics.
    pub proposals: Vec<Result<Proposal, String>>,
    /// The highest count; `None` if no metric proposes one, or if a failed metric forbids scaling down.
    pub replicas: Option<i32>,
}

/// Picks the highest proposal. While any metric fails, the others may scale up but not down,
/// because the failed metric's proposal might be the highest.
pub fn highest(metrics: &[Metric<'_>], current: i32, settings: &Settings, now: Moment) -> Highest {
    let proposals: Vec<_> = metrics.iter().map(|metric| propose(metric, current, settings, now)).collect();
    let any_failed = proposals.iter().any(Result::is_err);
    let highest = proposals.iter().flatten().map(|proposal| proposal.replicas).max();
    let replicas = highest.filter(|replicas| !any_failed || *replicas >= current);
    Highest { proposals, replicas }
}
