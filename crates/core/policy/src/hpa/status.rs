//! The controller's status, conditions and events, with Kubernetes' names.

use super::metrics::Proposal;
use model::moment::Moment;

/// What the controller reports after a sync.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The pod count at the start of the sync.
    pub current: i32,
    /// The pod count that the controller last decided on.
    pub desired: i32,
    /// When the controller last changed the count.
    pub last_scale: Option<Moment>,
    /// Each metric's [`Proposal::usage`] and [`Proposal::utilization`], or `None` if the metric failed.
    pub metrics: Vec<Option<(i64, Option<i32>)>>,
    /// At most one condition of each kind. A sync that ends early leaves the remaining conditions unchanged.
    pub conditions: Vec<Condition>,
}

/// One aspect of the controller's state, in the form of a Kubernetes condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    pub kind: ConditionKind,
    pub status: bool,
    pub reason: Reason,
    /// Details that the reason does not give; often empty.
    pub(crate) message: String,
    /// When `status` last changed.
    pub(crate) since: Moment,
}

/// The type of a [`Condition`]. Its `Debug` form is the name in the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionKind {
    /// The count can be read and written.
    AbleToScale,
    /// The metrics give a count.
    ScalingActive,
    /// A bound or a rate limit changed the count.
    ScalingLimited,
    /// The workload is at zero because the controller put it there.
    ScaledToZero,
}

/// Something that happened during a sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// What happened. Every reason except [`Reason::SuccessfulRescale`] is a warning.
    pub reason: Reason,
    pub(crate) message: String,
}

/// The reason of a condition or an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The current count was read.
    SucceededGetScale,
    /// The current count could not be read.
    FailedGetScale,
    /// Stabilisation did not change the proposed count.
    ReadyForNewScale,
    /// Lower recent proposals keep the count from rising.
    ScaleUpStabilized,
    /// Higher recent proposals keep the count from falling.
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
    /// The scale-up rate limit lowered the count.
    ScaleUpLimit,
    /// The scale-down rate limit raised the count.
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
    /// Returns the reason to report when a `behavior`'s stabilisation window keeps the count from reaching `proposed`.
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
    /// Returns the condition of one kind, if a sync has set it.
    pub fn condition(&self, kind: ConditionKind) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind == kind)
    }

    /// Sets the condition of one kind. Its time of change is kept if its status stays the same.
    pub fn set(&mut self, kind: ConditionKind, status: bool, reason: Reason, message: String, now: Moment) {
        let since = match self.condition(kind) {
            Some(old) if old.status == status => old.since,
            _ => now,
        };
        let condition = Condition { kind, status, reason, message, since };
        match self.conditions.iter_mut().find(|old| old.kind == kind) {
            Some(old) => *old = condition,
            None => self.conditions.push(condition),
        }
    }

    /// Records the current count and the usage that each metric measured.
    pub(super) fn set_measurements<E>(&mut self, current: i32, proposals: &[Result<Proposal, E>]) {
        self.current = current;
        self.metrics = proposals
            .iter()
            .map(|result| match result {
                Ok(proposal) => Some((proposal.usage, proposal.utilization)),
                Err(_) => None,
            })
            .collect();
    }
}
