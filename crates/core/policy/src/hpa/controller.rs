//! One sync of the controller, and the state that it keeps between syncs.
//!
//! A *sync* computes a new pod count from the current one and the metrics.

use super::Settings;
use super::behavior::Behavior;
use super::limits::{Limit, ScaleEvents, limit_by_doubling};
use super::metrics::{Highest, Metric, Proposal, highest};
use super::stabilize::Recommendations;
use model::moment::Moment;

/// An autoscaler's specification, with its metrics' current readings.
#[derive(Clone, Copy, Debug)]
pub struct Spec<'a> {
    /// `minReplicas`, which is at least 1.
    pub min: i32,
    /// `maxReplicas`.
    pub max: i32,
    pub metrics: &'a [Metric<'a>],
    /// `behavior`. Without it, each sync may double the count and scale-down has no rate limit.
    pub behavior: Option<&'a Behavior>,
}

/// The steps from the metrics to a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recommendation {
    /// The highest count that a metric proposed.
    pub proposed: i32,
    /// The count after stabilisation.
    pub stabilized: i32,
    /// The limit that then changed the count, if any did.
    pub limit: Limit,
}

/// The result of one sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    /// The count that the workload should have.
    pub replicas: i32,
    /// Each metric's proposal, or why it makes none; empty if the metrics were not read.
    pub proposals: Vec<Result<Proposal, String>>,
    /// How the metrics led to the count, if they did.
    pub recommendation: Option<Recommendation>,
}

/// The state of one autoscaler between syncs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Controller {
    /// Recent proposals.
    pub recommendations: Recommendations,
    /// Recent changes of the count, for the rate limits.
    pub events: ScaleEvents,
}

impl Controller {
    /// Runs one sync for a workload that is set to `current` pods.
    pub fn sync(&mut self, spec: &Spec<'_>, settings: &Settings, current: i32, now: Moment) -> Synced {
        self.recommendations.begin(current, now);
        let without_metrics = |replicas| Synced { replicas, proposals: Vec::new(), recommendation: None };
        let synced = if current == 0 {
            // Whoever scaled the workload to zero has switched autoscaling off.
            without_metrics(0)
        } else if current > spec.max {
            without_metrics(spec.max)
        } else if current < spec.min {
            without_metrics(spec.min)
        } else {
            self.recommend(spec, &overridden(settings, spec.behavior), current, now)
        };
        if synced.replicas != current {
            self.events.store(spec.behavior, current, synced.replicas, now);
        }
        synced
    }

    /// Stabilises and limits the metrics' highest proposal. Without one, the count stays.
    fn recommend(&mut self, spec: &Spec<'_>, settings: &Settings, current: i32, now: Moment) -> Synced {
        let Spec { min, max, metrics, behavior } = *spec;
        let Highest { proposals, replicas } = highest(metrics, current, settings, now);
        let Some(proposed) = replicas else { return Synced { replicas: current, proposals, recommendation: None } };
        let proposed = proposed.max(0);
        let down_window = settings.downscale_window;
        let stabilized = match behavior {
            Some(behavior) => self.recommendations.stabilize(current, proposed, behavior.up_window(), down_window, now),
            None => self.recommendations.highest(proposed, down_window, now),
        };
        let (replicas, limit) = match behavior {
            Some(behavior) => self.events.limit(behavior, current, stabilized, min, max, now),
            None => limit_by_doubling(current, stabilized, min, max),
        };
        Synced { replicas, proposals, recommendation: Some(Recommendation { proposed, stabilized, limit }) }
    }
}

/// Returns the controller's settings with the overrides from `behavior`.
fn overridden(settings: &Settings, behavior: Option<&Behavior>) -> Settings {
    let Some(Behavior { scale_up, scale_down }) = behavior else { return *settings };
    Settings {
        tolerance_up: scale_up.tolerance.unwrap_or(settings.tolerance_up),
        tolerance_down: scale_down.tolerance.unwrap_or(settings.tolerance_down),
        downscale_window: scale_down.stabilization_window.unwrap_or(settings.downscale_window),
        ..*settings
    }
}
