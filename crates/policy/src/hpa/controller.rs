//! One sync of the controller, and the state that it keeps between syncs.

use super::Settings;
use super::behavior::Behavior;
use super::limits::{ScaleEvents, limit_by_doubling};
use super::metrics::{Metric, MetricError, Proposal, highest};
use super::stabilize::Recommendations;
use super::status::ConditionKind::{AbleToScale, ScaledToZero, ScalingActive, ScalingLimited};
use super::status::{ConditionKind, Event, Reason, Status};
use model::moment::Moment;

/// Attempts to write the count while the writes conflict.
const WRITES_MAX: usize = 5;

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
    /// The pods ordered, which is the current count.
    pub replicas: i32,
    /// The pods that exist.
    pub status_replicas: i32,
    /// Whether its pods can be found.
    pub selector: Selector,
}

impl Scale {
    /// A workload that has the pods ordered.
    pub const fn of(replicas: i32) -> Scale {
        Scale { replicas, status_replicas: replicas, selector: Selector::Valid }
    }
}

/// The state of a workload's pod selector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selector {
    /// It selects the workload's pods.
    Valid,
    /// There is none.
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncError {
    Spec,
    /// Any other failure.
    Internal,
}

/// The steps from the metrics to a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recommendation {
    /// The index of the metric that won.
    pub metric: usize,
    /// Its proposal.
    pub proposed: i32,
    /// The count after stabilisation.
    pub stabilized: i32,
    /// The count after the limits.
    pub limited: i32,
    /// The limit that acted, or [`Reason::DesiredWithinRange`].
    pub limit: Reason,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Synced {
    /// The count that was written, if it changed.
    pub written: Option<i32>,
    /// Each metric's proposal; empty if the metrics were not read.
    pub proposals: Vec<Result<Proposal, MetricError>>,
    /// How the metrics led to a count, if they did.
    pub recommendation: Option<Recommendation>,
    /// What happened, in order.
    pub events: Vec<Event>,
    /// Set if anything failed, even if the other metrics changed the count.
    pub error: Option<SyncError>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Controller {
    /// Recent proposals.
    pub recommendations: Recommendations,
    /// Recent changes.
    pub events: ScaleEvents,
    /// The result of the last sync.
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
        let mut pass = Pass { state: self, spec, settings, now, synced: Synced::default() };
        match scale {
            Ok(scale) => pass.run(&scale, write),
            Err(ReadError::Reference(message)) => pass.cannot_read(message, SyncError::Spec),
            Err(ReadError::Failed(message)) => pass.cannot_read(message, SyncError::Internal),
        }
        pass.synced
    }
}

/// A sync in progress.
struct Pass<'a> {
    state: &'a mut Controller,
    spec: &'a Spec<'a>,
    settings: Settings,
    now: Moment,
    synced: Synced,
}

impl Pass<'_> {
    fn run(&mut self, scale: &Scale, write: impl FnMut(i32) -> Result<(), WriteError>) {
        let current = scale.replicas;
        self.set(AbleToScale, true, Reason::SucceededGetScale);
        if !self.settings.scale_to_zero {
            self.state.status.conditions.retain(|condition| condition.kind != ScaledToZero);
        }
        self.state.recommendations.begin(current, self.now);
        match self.desired(scale) {
            Some(desired) if desired == current => self.state.status.desired = current,
            Some(desired) => self.rescale(current, desired, write),
            None => {}
        }
        self.state.status.measured(current, &self.synced.proposals);
    }

    fn desired(&mut self, scale: &Scale) -> Option<i32> {
        let Spec { min, max, .. } = *self.spec;
        match scale.replicas {
            0 if self.may_leave_zero() => Some(self.recommend(scale)?.max(min)),
            0 => {
                self.set(ScalingActive, false, Reason::ScalingDisabled);
                Some(0)
            }
            current if current > max => Some(max),
            current if current < min => Some(min),
            _ => self.recommend(scale),
        }
    }

    /// A zero that a person set switches the controller off.
    fn may_leave_zero(&self) -> bool {
        let own = self.state.status.condition(ScaledToZero).is_some_and(|condition| condition.status);
        self.settings.scale_to_zero && own && (self.spec.min > 0 || self.has_metric_at_zero())
    }

    fn has_metric_at_zero(&self) -> bool {
        self.spec.metrics.iter().any(Metric::is_workload_wide)
    }

    fn recommend(&mut self, scale: &Scale) -> Option<i32> {
        let Some((metric, proposed)) = self.read_metrics(scale) else {
            self.warn(Reason::FailedComputeMetricsReplicas, "the metrics give no count".to_owned());
            return None;
        };
        let Spec { min, max, behavior, .. } = *self.spec;
        let current = scale.replicas;
        let Controller { recommendations, events, .. } = &mut *self.state;
        let now = self.now;
        let proposed = proposed.max(0);
        let down = self.settings.downscale_window;
        let (stabilized, (limited, limit)) = if let Some(behavior) = behavior {
            let stabilized = recommendations.stabilize(current, proposed, behavior.up_window(), down, now);
            (stabilized, events.limit(behavior, current, stabilized, min, max, now))
        } else {
            let stabilized = recommendations.highest(proposed, down, now);
            (stabilized, limit_by_doubling(current, stabilized, min, max))
        };
        let held = match behavior {
            _ if stabilized == proposed => Reason::ReadyForNewScale,
            Some(_) => Reason::stabilized(current, proposed),
            None => Reason::ScaleDownStabilized,
        };
        self.set(AbleToScale, true, held);
        self.set(ScalingLimited, limited != stabilized, limit);
        self.synced.recommendation = Some(Recommendation { metric, proposed, stabilized, limited, limit });
        Some(limited)
    }

    /// Returns the index and the proposal of the metric that wins.
    fn read_metrics(&mut self, scale: &Scale) -> Option<(usize, i32)> {
        if let Some((event, reason, message)) = selector_error(scale.selector) {
            self.warn(event, message.to_owned());
            self.state.status.set(ScalingActive, false, reason, message.to_owned(), self.now);
            return None;
        }
        let found = highest(self.spec.metrics, scale, &self.settings, self.now);
        found.errors().for_each(|error| self.warn(error.reason, error.message.clone()));
        let status = &mut self.state.status;
        let now = self.now;
        match (found.winner, found.errors().next()) {
            (Some((index, _)), _) => {
                status.set(ScalingActive, true, Reason::ValidMetricFound, self.spec.metrics[index].describe(), now);
            }
            (None, Some(first)) => status.set(ScalingActive, false, first.reason, first.message.clone(), now),
            (None, None) => {}
        }
        self.synced.proposals = found.proposals;
        found.winner
    }

    fn rescale(&mut self, current: i32, desired: i32, mut write: impl FnMut(i32) -> Result<(), WriteError>) {
        let settled = (0..WRITES_MAX).map(|_| write(desired)).find(|result| *result != Err(WriteError::Conflict));
        if settled != Some(Ok(())) {
            let message = match settled {
                Some(Err(WriteError::Failed(message))) => message,
                _ => "the workload was changed during each attempt".to_owned(),
            };
            self.warn(Reason::FailedRescale, message.clone());
            return self.state.status.set(AbleToScale, false, Reason::FailedUpdateScale, message, self.now);
        }
        let message = format!("New size: {desired}");
        self.synced.events.push(Event { reason: Reason::SuccessfulRescale, message: message.clone() });
        self.state.status.set(AbleToScale, true, Reason::SucceededRescale, message, self.now);
        if self.settings.scale_to_zero {
            let own_zero = desired == 0 && self.spec.min == 0 && self.has_metric_at_zero();
            self.set(ScaledToZero, own_zero, if own_zero { Reason::ScaledToZero } else { Reason::NotScaledToZero });
        }
        self.state.events.store(self.spec.behavior, current, desired, self.now);
        self.state.status.desired = desired;
        self.state.status.last_scale = Some(self.now);
        self.synced.written = Some(desired);
    }

    fn cannot_read(&mut self, message: String, error: SyncError) {
        self.warn(Reason::FailedGetScale, message.clone());
        self.state.status.set(AbleToScale, false, Reason::FailedGetScale, message, self.now);
        self.synced.error = Some(error);
    }

    fn set(&mut self, kind: ConditionKind, status: bool, reason: Reason) {
        self.state.status.set(kind, status, reason, String::new(), self.now);
    }

    fn warn(&mut self, reason: Reason, message: String) {
        self.synced.events.push(Event { reason, message });
        self.synced.error = Some(SyncError::Internal);
    }
}

/// The event's reason, the condition's reason and the message.
fn selector_error(selector: Selector) -> Option<(Reason, Reason, &'static str)> {
    match selector {
        Selector::Valid => None,
        Selector::Missing => Some((Reason::SelectorRequired, Reason::InvalidSelector, "the workload has no selector")),
        Selector::Malformed => Some((Reason::InvalidSelector, Reason::InvalidSelector, "the selector is malformed")),
        Selector::Ambiguous => {
            Some((Reason::AmbiguousSelector, Reason::AmbiguousSelector, "another autoscaler selects the same pods"))
        }
    }
}
