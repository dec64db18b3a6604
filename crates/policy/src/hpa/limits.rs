//! Limits on the count and on its rate of change.

use super::behavior::{Behavior, Policy, PolicyKind, Select};
use super::status::Reason;
use model::moment::Moment;
use std::time::Duration;

/// A count within its limits, and the reason for the `ScalingLimited` condition.
pub type Limited = (i32, Reason);

/// One change of the count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScaleEvent {
    /// When it was written.
    pub at: Moment,
    /// Pods added or removed; never negative.
    pub change: i32,
    /// Whether it is older than every policy's period, so that its slot may be reused.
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

/// The most pods that one sync may order without a `behavior`.
pub fn doubling_limit(current: i32) -> i32 {
    current.saturating_mul(2).max(4)
}

/// Applies the bounds and [`doubling_limit`].
pub fn limit_by_doubling(current: i32, desired: i32, min: i32, max: i32) -> Limited {
    if desired < min { (min, Reason::TooFewReplicas) } else { at_most(desired, doubling_limit(current), max) }
}

fn at_most(desired: i32, limit: i32, max: i32) -> Limited {
    match limit.min(max) {
        top if desired <= top => (desired, Reason::DesiredWithinRange),
        top if limit < max => (top, Reason::ScaleUpLimit),
        top => (top, Reason::TooManyReplicas),
    }
}

fn at_least(desired: i32, limit: i32, min: i32) -> Limited {
    match limit.max(min) {
        floor if desired >= floor => (desired, Reason::DesiredWithinRange),
        floor if limit > min => (floor, Reason::ScaleDownLimit),
        floor => (floor, Reason::TooFewReplicas),
    }
}

impl ScaleEvents {
    /// Applies the policies and the bound of the direction in which the count moves.
    pub fn limit(&self, behavior: &Behavior, current: i32, desired: i32, min: i32, max: i32, now: Moment) -> Limited {
        match desired.cmp(&current) {
            std::cmp::Ordering::Greater => at_most(desired, self.up_limit(behavior, current, now).max(current), max),
            std::cmp::Ordering::Less => at_least(desired, self.down_limit(behavior, current, now).min(current), min),
            std::cmp::Ordering::Equal => (desired, Reason::DesiredWithinRange),
        }
    }

    /// The most pods that the scale-up policies allow. It can be below `current`.
    pub fn up_limit(&self, behavior: &Behavior, current: i32, now: Moment) -> i32 {
        let limits = behavior.up_policies().iter().map(|policy| {
            let start = self.count_before(policy.period, current, now);
            match policy.kind {
                PolicyKind::Pods => start.saturating_add(policy.value),
                PolicyKind::Percent => (f64::from(start) * (1.0 + f64::from(policy.value) / 100.0)).ceil() as i32,
            }
        });
        match behavior.scale_up.select {
            Select::Max => limits.max(),
            Select::Min => limits.min(),
            Select::Disabled => None,
        }
        .unwrap_or(current)
    }

    /// The fewest pods that the scale-down policies allow. It can be negative or above `current`.
    pub fn down_limit(&self, behavior: &Behavior, current: i32, now: Moment) -> i32 {
        let limits = behavior.down_policies().iter().map(|policy| {
            let start = self.count_before(policy.period, current, now);
            match policy.kind {
                PolicyKind::Pods => start.saturating_sub(policy.value),
                PolicyKind::Percent => (f64::from(start) * (1.0 - f64::from(policy.value) / 100.0)) as i32,
            }
        });
        match behavior.scale_down.select {
            Select::Max => limits.min(),
            Select::Min => limits.max(),
            Select::Disabled => None,
        }
        .unwrap_or(current)
    }

    /// Notes a change of the count. Without a `behavior` nothing needs it.
    pub fn store(&mut self, behavior: Option<&Behavior>, from: i32, to: i32, now: Moment) {
        match behavior {
            Some(behavior) if to > from => store(&mut self.up, behavior.up_policies(), to - from, now),
            Some(behavior) => store(&mut self.down, behavior.down_policies(), from - to, now),
            None => {}
        }
    }

    /// The count one `period` ago.
    fn count_before(&self, period: Duration, current: i32, now: Moment) -> i32 {
        let sum = |events: &[ScaleEvent]| {
            events.iter().filter(|event| event.at > now - period).fold(0, |sum, event| event.change.saturating_add(sum))
        };
        current.saturating_sub(sum(&self.up)).saturating_add(sum(&self.down))
    }
}

fn store(events: &mut Vec<ScaleEvent>, policies: &[Policy], change: i32, now: Moment) {
    let longest = policies.iter().map(|policy| policy.period).max().unwrap_or_default();
    for event in events.iter_mut() {
        event.outdated |= event.at < now - longest;
    }
    let event = ScaleEvent { at: now, change, outdated: false };
    match events.iter_mut().rfind(|event| event.outdated) {
        Some(slot) => *slot = event,
        None => events.push(event),
    }
}
