//! One sync of the controller, and the state that it keeps between syncs.
//!
//! A *sync* reads the workload's pod count, computes a new count from the metrics, and writes that
//! count if it differs. The steps, the conditions and the events reproduce Kubernetes' HPA controller.

use super::Settings;
use super::behavior::Behavior;
use super::limits::{Limited, ScaleEvents, limit_by_doubling};
use super::metrics::{Metric, MetricError, Proposal, highest};
use super::stabilize::Recommendations;
use super::status::ConditionKind::{AbleToScale, ScaledToZero, ScalingActive, ScalingLimited};
use super::status::{ConditionKind, Event, Reason, Status};
use model::moment::Moment;

/// The most attempts to write the pod count. Only a conflict is retried.
const WRITE_ATTEMPTS_MAX: usize = 5;

/// An autoscaler's specification, with its metrics' current readings.
#[derive(Clone, Copy, Debug)]
pub struct Spec<'a> {
    /// `minReplicas`.
    pub min: i32,
    /// `maxReplicas`.
    pub max: i32,
    pub metrics: &'a [Metric<'a>],
    /// `behavior`. Without it, each sync may double the count and scale-down has no rate limit.
    pub behavior: Option<&'a Behavior>,
}

/// The workload's scale subresource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scale {
    /// The number of pods that the workload is set to have (`spec.replicas`). The controller calls this `current`.
    pub replicas: i32,
    /// The number of pods that exist (`status.replicas`).
    pub status_replicas: i32,
    /// The state of the selector that finds the workload's pods.
    pub selector: Selector,
}

impl Scale {
    /// Returns the scale of a workload that is set to `replicas` pods, and has that many.
    pub const fn of(replicas: i32) -> Scale {
        Scale { replicas, status_replicas: replicas, selector: Selector::Valid }
    }
}

/// The state of a workload's pod selector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selector {
    /// The selector finds the workload's pods.
    Valid,
    /// The workload has no selector.
    Missing,
    Malformed,
    /// Another autoscaler selects the same pods.
    Ambiguous,
}

/// Why the scale could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The reference to the workload is malformed.
    Reference(String),
    Failed(String),
}

/// Why the count could not be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteError {
    /// Someone else changed the object; the write is retried.
    Conflict,
    Failed(String),
}

/// The kind of failure in a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncError {
    /// The autoscaler's specification is invalid.
    Spec,
    /// Any other failure.
    Internal,
}

/// The steps from the metrics to a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Recommendation {
    /// The index of the metric that won.
    pub(crate) metric: usize,
    /// The count that this metric proposed.
    pub(crate) proposed: i32,
    /// The count after stabilisation.
    pub(crate) stabilized: i32,
    /// The count after the limits.
    pub(crate) limited: i32,
    /// The limit that changed the count, or [`Reason::DesiredWithinRange`] if none did.
    pub(crate) limit: Reason,
}

/// The result of one sync.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Synced {
    /// The count that was written, if it changed.
    pub written: Option<i32>,
    /// Each metric's proposal; empty if the metrics were not read.
    pub proposals: Vec<Result<Proposal, MetricError>>,
    /// How the metrics led to a count, if they did.
    pub(crate) recommendation: Option<Recommendation>,
    /// The Kubernetes events to publish, in order.
    pub events: Vec<Event>,
    /// The failure, if any. A failed metric sets this even if the other metrics changed the count.
    pub error: Option<SyncError>,
}

/// The state of one autoscaler between syncs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Controller {
    /// Recent proposals.
    pub recommendations: Recommendations,
    /// Recent changes of the count, for the rate limits. These are not the Kubernetes events of [`Synced::events`].
    pub events: ScaleEvents,
    /// The status after the last sync.
    pub status: Status,
}

impl Controller {
    /// Runs one sync, and calls `write` if the count should change.
    pub fn sync(
        &mut self,
        spec: &Spec<'_>,
        settings: &Settings,
        scale: Result<Scale, ReadError>,
        write: impl FnMut(i32) -> Result<(), WriteError>,
        now: Moment,
    ) -> Synced {
        let mut settings = *settings;
        if let Some(Behavior { scale_up, scale_down }) = spec.behavior {
            settings.tolerance_up = scale_up.tolerance.unwrap_or(settings.tolerance_up);
            settings.tolerance_down = scale_down.tolerance.unwrap_or(settings.tolerance_down);
            settings.downscale_window = scale_down.stabilization_window.unwrap_or(settings.downscale_window);
        }
        let mut pass = Pass { controller: self, spec, settings, now, synced: Synced::default() };
        match scale {
            Ok(scale) => pass.run(&scale, write),
            Err(ReadError::Reference(message)) => pass.fail_to_read(message, SyncError::Spec),
            Err(ReadError::Failed(message)) => pass.fail_to_read(message, SyncError::Internal),
        }
        pass.synced
    }
}

/// A sync in progress.
struct Pass<'a> {
    controller: &'a mut Controller,
    spec: &'a Spec<'a>,
    /// The controller's settings, with the overrides from the spec's `behavior`.
    settings: Settings,
    now: Moment,
    synced: Synced,
}

impl Pass<'_> {
    fn run(&mut self, scale: &Scale, write: impl FnMut(i32) -> Result<(), WriteError>) {
        let current = scale.replicas;
        self.set_condition(AbleToScale, true, Reason::SucceededGetScale);
        if !self.settings.scale_to_zero {
            self.controller.status.conditions.retain(|condition| condition.kind != ScaledToZero);
        }
        self.controller.recommendations.begin(current, self.now);
        if let Some(desired) = self.decide(scale) {
            if desired == current {
                self.controller.status.desired = current;
            } else {
                self.rescale(current, desired, write);
            }
        }
        self.controller.status.set_measurements(current, &self.synced.proposals);
    }

    /// Returns the count that the workload should have, or `None` if the metrics give no count. Each step on the way
    /// updates its condition in the status.
    fn decide(&mut self, scale: &Scale) -> Option<i32> {
        let Spec { min, max, .. } = *self.spec;
        let current = scale.replicas;
        if current == 0 {
            if !self.may_leave_zero() {
                self.set_condition(ScalingActive, false, Reason::ScalingDisabled);
                return Some(0);
            }
            let recommended = self.recommend(scale)?;
            // A `behavior` can keep the count at zero even though `min` is higher.
            return Some(recommended.max(min));
        }
        // A count outside the bounds is corrected at once, without reading the metrics.
        if current > max {
            return Some(max);
        }
        if current < min {
            return Some(min);
        }
        self.recommend(scale)
    }

    /// Returns whether the controller may scale up from zero. If someone else scaled the workload to zero, autoscaling
    /// is switched off.
    fn may_leave_zero(&self) -> bool {
        let condition = self.controller.status.condition(ScaledToZero);
        let zeroed_by_controller = condition.is_some_and(|condition| condition.status);
        // Per-pod metrics have no value at zero, so only the minimum or a workload-wide metric can demand pods.
        let can_demand_pods = self.spec.min > 0 || self.has_workload_wide_metric();
        self.settings.scale_to_zero && zeroed_by_controller && can_demand_pods
    }

    fn has_workload_wide_metric(&self) -> bool {
        self.spec.metrics.iter().any(Metric::is_workload_wide)
    }

    /// Returns the metrics' highest proposal, after stabilisation and limits.
    fn recommend(&mut self, scale: &Scale) -> Option<i32> {
        let Some((metric, proposed)) = self.read_metrics(scale) else {
            self.record_failure(Reason::FailedComputeMetricsReplicas, "the metrics give no count".to_owned());
            return None;
        };
        let proposed = proposed.max(0);
        let stabilized = self.stabilize(scale.replicas, proposed);
        let (limited, limit) = self.limit(scale.replicas, stabilized);
        let is_limited = limited != stabilized;
        self.set_condition(ScalingLimited, is_limited, limit);
        self.synced.recommendation = Some(Recommendation { metric, proposed, stabilized, limited, limit });
        Some(limited)
    }

    /// Returns the count that recent proposals allow, and records in `AbleToScale` whether it differs from `proposed`.
    fn stabilize(&mut self, current: i32, proposed: i32) -> i32 {
        let recommendations = &mut self.controller.recommendations;
        let down_window = self.settings.downscale_window;
        let stabilized = match self.spec.behavior {
            Some(behavior) => recommendations.stabilize(current, proposed, behavior.up_window(), down_window, self.now),
            None => recommendations.highest(proposed, down_window, self.now),
        };
        let reason = if stabilized == proposed {
            Reason::ReadyForNewScale
        } else if self.spec.behavior.is_some() {
            Reason::stabilized(current, proposed)
        } else {
            // Without a `behavior`, there is no window for scaling up.
            Reason::ScaleDownStabilized
        };
        self.set_condition(AbleToScale, true, reason);
        stabilized
    }

    /// Applies the bounds and the limits on the rate of change.
    fn limit(&self, current: i32, desired: i32) -> Limited {
        let Spec { min, max, behavior, .. } = *self.spec;
        let recent_changes = &self.controller.events;
        match behavior {
            Some(behavior) => recent_changes.limit(behavior, current, desired, min, max, self.now),
            None => limit_by_doubling(current, desired, min, max),
        }
    }

    /// Returns the index and the proposal of the metric that wins. Also records all proposals and failures, and updates
    /// `ScalingActive`.
    fn read_metrics(&mut self, scale: &Scale) -> Option<(usize, i32)> {
        if let Some(error) = SelectorError::of(scale.selector) {
            self.record_failure(error.event_reason, error.message.to_owned());
            self.set_condition_with_message(ScalingActive, false, error.condition_reason, error.message.to_owned());
            return None;
        }
        let result = highest(self.spec.metrics, scale, &self.settings, self.now);
        for error in result.errors() {
            self.record_failure(error.reason, error.message.clone());
        }
        if let Some((index, _)) = result.winner {
            let metric = self.spec.metrics[index].describe();
            self.set_condition_with_message(ScalingActive, true, Reason::ValidMetricFound, metric);
        } else if let Some(error) = result.errors().next() {
            self.set_condition_with_message(ScalingActive, false, error.reason, error.message.clone());
        }
        self.synced.proposals = result.proposals;
        result.winner
    }

    /// Writes the new count, and records the success or the failure.
    fn rescale(&mut self, current: i32, desired: i32, write: impl FnMut(i32) -> Result<(), WriteError>) {
        if let Err(message) = write_with_retries(desired, write) {
            self.record_failure(Reason::FailedRescale, message.clone());
            self.set_condition_with_message(AbleToScale, false, Reason::FailedUpdateScale, message);
            return;
        }
        let message = format!("New size: {desired}");
        self.synced.events.push(Event { reason: Reason::SuccessfulRescale, message: message.clone() });
        self.set_condition_with_message(AbleToScale, true, Reason::SucceededRescale, message);
        if self.settings.scale_to_zero {
            // `may_leave_zero` reads this condition in later syncs.
            let is_reversible_zero = desired == 0 && self.spec.min == 0 && self.has_workload_wide_metric();
            if is_reversible_zero {
                self.set_condition(ScaledToZero, true, Reason::ScaledToZero);
            } else {
                self.set_condition(ScaledToZero, false, Reason::NotScaledToZero);
            }
        }
        let recent_changes = &mut self.controller.events;
        recent_changes.store(self.spec.behavior, current, desired, self.now);
        self.controller.status.desired = desired;
        self.controller.status.last_scale = Some(self.now);
        self.synced.written = Some(desired);
    }

    /// Records that the workload's scale could not be read.
    fn fail_to_read(&mut self, message: String, error: SyncError) {
        self.record_failure(Reason::FailedGetScale, message.clone());
        self.set_condition_with_message(AbleToScale, false, Reason::FailedGetScale, message);
        // This replaces the `Internal` error that `record_failure` has set.
        self.synced.error = Some(error);
    }

    fn set_condition(&mut self, kind: ConditionKind, status: bool, reason: Reason) {
        self.set_condition_with_message(kind, status, reason, String::new());
    }

    fn set_condition_with_message(&mut self, kind: ConditionKind, status: bool, reason: Reason, message: String) {
        self.controller.status.set(kind, status, reason, message, self.now);
    }

    /// Adds a warning event, and sets the sync's error. The sync itself may continue.
    fn record_failure(&mut self, reason: Reason, message: String) {
        self.synced.events.push(Event { reason, message });
        self.synced.error = Some(SyncError::Internal);
    }
}

/// Writes the count, and retries after a conflict. The error is a message for the status.
fn write_with_retries(count: i32, mut write: impl FnMut(i32) -> Result<(), WriteError>) -> Result<(), String> {
    for _ in 0..WRITE_ATTEMPTS_MAX {
        match write(count) {
            Ok(()) => return Ok(()),
            Err(WriteError::Failed(message)) => return Err(message),
            Err(WriteError::Conflict) => {}
        }
    }
    Err("the workload was changed during each attempt".to_owned())
}

/// How an unusable selector is reported.
struct SelectorError {
    event_reason: Reason,
    condition_reason: Reason,
    message: &'static str,
}

impl SelectorError {
    fn of(selector: Selector) -> Option<SelectorError> {
        match selector {
            Selector::Valid => None,
            Selector::Missing => Some(SelectorError {
                event_reason: Reason::SelectorRequired,
                condition_reason: Reason::InvalidSelector,
                message: "the workload has no selector",
            }),
            Selector::Malformed => Some(SelectorError {
                event_reason: Reason::InvalidSelector,
                condition_reason: Reason::InvalidSelector,
                message: "the selector is malformed",
            }),
            Selector::Ambiguous => Some(SelectorError {
                event_reason: Reason::AmbiguousSelector,
                condition_reason: Reason::AmbiguousSelector,
                message: "another autoscaler selects the same pods",
            }),
        }
    }
}
