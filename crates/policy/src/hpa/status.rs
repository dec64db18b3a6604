//! The controller's status, conditions and events, with Kubernetes' names.

use super::metrics::Proposal;
use model::moment::Moment;

/// What the controller reports after a sync.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The count that it found.
    pub current: i32,
    /// The count that it last settled on.
    pub desired: i32,
    /// When it last changed the count.
    pub last_scale: Option<Moment>,
    /// Each metric's usage and utilisation, or `None` if it failed.
    pub metrics: Vec<Option<(i64, Option<i32>)>>,
    /// At most one of each kind. A sync leaves those that it does not reach unchanged.
    pub conditions: Vec<Condition>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    pub kind: ConditionKind,
    pub status: bool,
    pub reason: Reason,
    /// Details that the reason does not give; often empty.
    pub message: String,
    /// When `status` last changed.
    pub since: Moment,
}

/// The type of a [`Condition`]. Its `Debug` form is the name in the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionKind {
    /// The count can be read and written.
    AbleToScale,
    /// The metrics give a count.
    ScalingActive,
    /// A bound or a rate changed the count.
    ScalingLimited,
    /// The workload is at zero because the controller put it there.
    ScaledToZero,
}

/// Something that happened during a sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// What happened. All but [`Reason::SuccessfulRescale`] are warnings.
    pub reason: Reason,
    pub message: String,
}

/// The reason of a condition or an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The current count was read.
    SucceededGetScale,
    /// The current count could not be read.
    FailedGetScale,
    /// No stabilisation window holds the count.
    ReadyForNewScale,
    /// Lower recent proposals hold the count.
    ScaleUpStabilized,
    /// Higher recent proposals hold the count.
    ScaleDownStabilized,
    /// The new count was written.
    SucceededRescale,
    /// The new count could not be written.
    FailedUpdateScale,
    /// The metrics gave a count.
    ValidMetricFound,
    /// Someone else scaled the workload to zero.
    ScalingDisabled,
    /// The pod selector is missing or malformed.
    InvalidSelector,
    /// Another autoscaler selects the same pods.
    AmbiguousSelector,
    FailedGetResourceMetric,
    FailedGetContainerResourceMetric,
    FailedGetPodsMetric,
    FailedGetObjectMetric,
    FailedGetExternalMetric,
    InvalidMetricSourceType,
    /// No limit changed the count.
    DesiredWithinRange,
    /// The minimum raised the count.
    TooFewReplicas,
    /// The maximum lowered the count.
    TooManyReplicas,
    /// The scale-up rate lowered the count.
    ScaleUpLimit,
    /// The scale-down rate raised the count.
    ScaleDownLimit,
    /// The controller scaled the workload to zero.
    ScaledToZero,
    /// The last change was not a scale to zero that the controller can undo.
    NotScaledToZero,
    /// Event: the workload has no pod selector.
    SelectorRequired,
    /// Event: the metrics gave no count.
    FailedComputeMetricsReplicas,
    /// Event: the new count could not be written.
    FailedRescale,
    /// Event: the new count was written.
    SuccessfulRescale,
}

impl Reason {
    /// The reason to give when a `behavior`'s window holds the count against a proposal.
    pub fn stabilized(current: i32, proposed: i32) -> Reason {
        if proposed >= current { Reason::ScaleUpStabilized } else { Reason::ScaleDownStabilized }
    }
}

impl std::fmt::Display for Reason {
    /// Writes the name in the API.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(self, f)
    }
}

impl Status {
    /// The condition of one kind, if a sync has set it.
    pub fn condition(&self, kind: ConditionKind) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind == kind)
    }

    pub fn set(&mut self, kind: ConditionKind, status: bool, reason: Reason, message: String, now: Moment) {
        let since = self.condition(kind).filter(|old| old.status == status).map_or(now, |old| old.since);
        let condition = Condition { kind, status, reason, message, since };
        match self.conditions.iter_mut().find(|old| old.kind == kind) {
            Some(old) => *old = condition,
            None => self.conditions.push(condition),
        }
    }

    pub(super) fn measured<E>(&mut self, current: i32, proposals: &[Result<Proposal, E>]) {
        self.current = current;
        self.metrics =
            proposals.iter().map(|made| made.as_ref().ok().map(|made| (made.usage, made.utilization))).collect();
    }
}
