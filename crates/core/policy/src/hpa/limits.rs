//! Limits on the pod count and on its rate of change.

use super::behavior::{Behavior, Policy, PolicyKind, Select};
use model::moment::Moment;
use std::cmp::Ordering;
use std::time::Duration;

/// A count within its limits, and the limit that changed it.
pub type Limited = (i32, Limit);

/// The names are those of the reasons of Kubernetes' condition `ScalingLimited`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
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
}

/// One change of the count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScaleEvent {
    /// When the change was written.
    pub at: Moment,
    /// Pods added or removed; never negative.
    pub change: i32,
    /// Whether the change is older than every policy's period, so that a new event may overwrite it.
    pub outdated: bool,
}

/// Recent changes, against which a [`Behavior`]'s policies are measured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScaleEvents {
    /// Increases.
    pub up: Vec<ScaleEvent>,
    /// Decreases.
    pub down: Vec<ScaleEvent>,
}

/// Returns the highest count that one sync may set without a `behavior`: as in Kubernetes, twice the current count,
/// and at least 4.
pub fn doubling_limit(current: i32) -> i32 {
    current.saturating_mul(2).max(4)
}

/// Applies the bounds and [`doubling_limit`] to `desired`.
pub fn limit_by_doubling(current: i32, desired: i32, min: i32, max: i32) -> Limited {
    if desired < min { (min, Limit::TooFewReplicas) } else { at_most(desired, doubling_limit(current), max) }
}

/// Lowers `desired` to the stricter of `rate_limit` and `max`.
fn at_most(desired: i32, rate_limit: i32, max: i32) -> Limited {
    if desired <= rate_limit.min(max) {
        (desired, Limit::DesiredWithinRange)
    } else if rate_limit < max {
        (rate_limit, Limit::ScaleUpLimit)
    } else {
        (max, Limit::TooManyReplicas)
    }
}

/// Raises `desired` to the stricter of `rate_limit` and `min`.
fn at_least(desired: i32, rate_limit: i32, min: i32) -> Limited {
    if desired >= rate_limit.max(min) {
        (desired, Limit::DesiredWithinRange)
    } else if rate_limit > min {
        (rate_limit, Limit::ScaleDownLimit)
    } else {
        (min, Limit::TooFewReplicas)
    }
}

impl ScaleEvents {
    /// Limits `desired` by the policies and the bound for the direction in which the count moves.
    pub fn limit(&self, behavior: &Behavior, current: i32, desired: i32, min: i32, max: i32, now: Moment) -> Limited {
        // A rate limit may stop a change, but must not reverse it.
        match desired.cmp(&current) {
            Ordering::Greater => {
                let rate_limit = self.up_limit(behavior, current, now).max(current);
                at_most(desired, rate_limit, max)
            }
            Ordering::Less => {
                let rate_limit = self.down_limit(behavior, current, now).min(current);
                at_least(desired, rate_limit, min)
            }
            Ordering::Equal => (desired, Limit::DesiredWithinRange),
        }
    }

    /// Returns the most pods that the scale-up policies allow. The result can be below `current`.
    pub fn up_limit(&self, behavior: &Behavior, current: i32, now: Moment) -> i32 {
        let limits = behavior.up_policies().iter().map(|policy| {
            let count_at_start = self.count_before(policy.period, current, now);
            match policy.kind {
                PolicyKind::Pods => count_at_start.saturating_add(policy.value),
                PolicyKind::Percent => {
                    let factor = 1.0 + f64::from(policy.value) / 100.0;
                    (f64::from(count_at_start) * factor).ceil() as i32
                }
            }
        });
        let selected = match behavior.scale_up.select {
            Select::Max => limits.max(),
            Select::Min => limits.min(),
            Select::Disabled => None,
        };
        selected.unwrap_or(current)
    }

    /// Returns the fewest pods that the scale-down policies allow. The result can be negative or above `current`.
    pub fn down_limit(&self, behavior: &Behavior, current: i32, now: Moment) -> i32 {
        let limits = behavior.down_policies().iter().map(|policy| {
            let count_at_start = self.count_before(policy.period, current, now);
            match policy.kind {
                PolicyKind::Pods => count_at_start.saturating_sub(policy.value),
                PolicyKind::Percent => {
                    let factor = 1.0 - f64::from(policy.value) / 100.0;
                    (f64::from(count_at_start) * factor) as i32
                }
            }
        });
        // `Select::Max` asks for the largest change, which is the lowest count.
        let selected = match behavior.scale_down.select {
            Select::Max => limits.min(),
            Select::Min => limits.max(),
            Select::Disabled => None,
        };
        selected.unwrap_or(current)
    }

    /// Records a change of the count. Without a `behavior` there are no policies, so nothing is recorded.
    pub fn store(&mut self, behavior: Option<&Behavior>, from: i32, to: i32, now: Moment) {
        let Some(behavior) = behavior else { return };
        if to > from {
            store_event(&mut self.up, behavior.up_policies(), to - from, now);
        } else {
            store_event(&mut self.down, behavior.down_policies(), from - to, now);
        }
    }

    /// Returns the count one `period` ago, by undoing the changes since then.
    fn count_before(&self, period: Duration, current: i32, now: Moment) -> i32 {
        let added = total_change_after(&self.up, now - period);
        let removed = total_change_after(&self.down, now - period);
        current.saturating_sub(added).saturating_add(removed)
    }
}

fn total_change_after(events: &[ScaleEvent], start: Moment) -> i32 {
    events.iter().filter(|event| event.at > start).map(|event| event.change).fold(0, i32::saturating_add)
}

/// Marks the events that are outdated at `now`, and stores the new event in place of the last of those, if any.
fn store_event(events: &mut Vec<ScaleEvent>, policies: &[Policy], change: i32, now: Moment) {
    let longest_period = policies.iter().map(|policy| policy.period).max().unwrap_or_default();
    for event in events.iter_mut() {
        event.outdated |= event.at < now - longest_period;
    }
    let event = ScaleEvent { at: now, change, outdated: false };
    match events.iter_mut().rfind(|event| event.outdated) {
        Some(outdated) => *outdated = event,
        None => events.push(event),
    }
}
