//! Tracks whether a revision is starting, active or idle (Knative's `Active` condition), and
//! whether it has ever started.

use model::compat::Compat;
use model::moment::Moment;
use std::time::Duration;

/// Whether a revision serves requests. The words in parentheses are the condition's status or reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Active {
    /// Pods are wanted and not enough are ready (`Unknown`).
    Starting(Starting),
    /// Enough pods are ready (`True`).
    Yes,
    /// No pod is wanted, though some may still be running (`False`).
    No(Idle),
}

/// The reason for [`Active::Starting`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Starting {
    /// The revision is new, and has had no decision yet (empty reason).
    New,
    /// Requests are held while pods start (`Queued`).
    Queued,
}

/// The reason for [`Active::No`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Idle {
    /// The revision gets no requests (`NoTraffic`).
    NoTraffic,
    /// The revision did not start in time (`TimedOut`).
    TimedOut,
    /// The stored condition has no reason.
    Unsaid,
}

impl Active {
    /// Returns the condition's status: `True`, `False` or `Unknown`.
    pub const fn status(self) -> &'static str {
        match self {
            Active::Starting(_) => "Unknown",
            Active::Yes => "True",
            Active::No(_) => "False",
        }
    }

    /// Returns the condition's reason, or an empty string if it has none.
    pub const fn reason(self) -> &'static str {
        match self {
            Active::Starting(Starting::New) | Active::Yes | Active::No(Idle::Unsaid) => "",
            Active::Starting(Starting::Queued) => "Queued",
            Active::No(Idle::NoTraffic) => "NoTraffic",
            Active::No(Idle::TimedOut) => "TimedOut",
        }
    }

    /// Parses the condition's status and reason. Returns `None` for an invalid status.
    pub fn parse(status: &str, reason: &str) -> Option<Active> {
        Some(match (status, reason) {
            ("Unknown", "") => Active::Starting(Starting::New),
            ("Unknown", _) => Active::Starting(Starting::Queued),
            ("True", _) => Active::Yes,
            ("False", "TimedOut") => Active::No(Idle::TimedOut),
            ("False", "") => Active::No(Idle::Unsaid),
            ("False", _) => Active::No(Idle::NoTraffic),
            _ => return None,
        })
    }
}

/// The `Active` condition, its last transition, and whether the initial scale was reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activity {
    active: Active,
    since: Moment,
    initialized: bool,
}

/// The pod counts that decide a revision's next state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The desired pods after the scale bounds, or -1 if unknown.
    pub want: i32,
    /// The ready pods.
    pub ready: u32,
    /// `min-scale`, or 0 if no route leads to the revision.
    pub min_scale: i32,
    /// `initial-scale`: the ready pods that a new revision must reach once.
    pub initial_scale: i32,
}

impl Activity {
    /// Returns the state of a new revision: starting, and not initialized.
    pub(crate) fn new(now: Moment) -> Activity {
        Activity { active: Active::Starting(Starting::New), since: now, initialized: false }
    }

    /// Rebuilds stored state.
    pub fn restore(active: Active, since: Moment, initialized: bool) -> Activity {
        Activity { active, since, initialized }
    }

    pub fn active(&self) -> Active {
        self.active
    }

    /// Returns the time of the last transition. A change of the reason alone counts as a transition.
    pub fn since(&self) -> Moment {
        self.since
    }

    /// Returns the time since the last transition.
    pub fn lasts(&self, now: Moment) -> Duration {
        now.since(self.since)
    }

    /// Whether the initial scale has ever been reached (Knative's `ScaleTargetInitialized`).
    pub fn initialized(&self) -> bool {
        self.initialized
    }

    /// Returns how many ready pods the revision needs to be active.
    pub fn enough(&self, standing: &Standing) -> i32 {
        let without_min_scale = if self.initialized { 1 } else { standing.initial_scale };
        standing.min_scale.max(without_min_scale)
    }

    /// Moves to the next state, and returns whether the state changed.
    pub fn settle(&mut self, standing: &Standing, now: Moment, compat: Compat) -> bool {
        let needed = self.enough(standing);
        let has_enough_pods = i64::from(standing.ready) >= i64::from(needed);
        let next = next_state(self.active, standing.want, has_enough_pods, needed, compat);
        self.initialized |= has_enough_pods;
        let changed = next != self.active;
        if changed {
            self.active = next;
            self.since = now;
        }
        changed
    }
}

/// Returns the state that follows `current`. `bounded` is [`Standing::want`], and `needed` is [`Activity::enough`].
fn next_state(current: Active, bounded: i32, has_enough_pods: bool, needed: i32, compat: Compat) -> Active {
    // `needed` is 0 only for a new revision with an `initial-scale` of 0, which goes idle without a start.
    if bounded == 0 || needed <= 0 {
        // A starting revision wants zero pods only after its progress deadline has passed.
        let start_timed_out = matches!(current, Active::Starting(_)) && needed > 0;
        return if start_timed_out { Active::No(Idle::TimedOut) } else { idle_state(current, compat) };
    }
    // An unknown pod count does not wake an idle revision.
    let is_count_unknown = bounded < 0;
    if is_count_unknown && matches!(current, Active::No(_)) {
        return if has_enough_pods { current } else { idle_state(current, compat) };
    }
    if has_enough_pods { Active::Yes } else { Active::Starting(Starting::Queued) }
}

/// Returns the idle state that follows `current`. Knative overwrites the reason `TimedOut` within a second. The
/// default mode keeps that reason until the next start.
fn idle_state(current: Active, compat: Compat) -> Active {
    match (current, compat) {
        (Active::No(Idle::TimedOut), Compat::Better) => current,
        _ => Active::No(Idle::NoTraffic),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Moment = Moment::from_unix_millis(5000);
    const BEFORE: Moment = Moment::from_unix_millis(1000);

    fn settled(active: Active, want: i32, ready: u32, compat: Compat) -> Activity {
        let mut activity = Activity::restore(active, BEFORE, true);
        let seen = Standing { want, ready, min_scale: 0, initial_scale: 1 };
        activity.settle(&seen, NOW, compat);
        activity
    }

    #[test]
    fn a_start_ends_when_enough_pods_are_ready() {
        let mut activity = Activity::new(BEFORE);
        let wanted = |ready| Standing { want: 3, ready, min_scale: 0, initial_scale: 3 };
        activity.settle(&wanted(2), NOW, Compat::Better);
        assert_eq!(activity.active(), Active::Starting(Starting::Queued));
        assert!(!activity.initialized());
        activity.settle(&wanted(3), NOW, Compat::Better);
        assert!(activity.initialized());
        activity.settle(&wanted(1), NOW, Compat::Better);
        assert_eq!(activity.active(), Active::Yes);
    }

    #[test]
    fn without_an_initial_scale_a_new_revision_is_idle_and_counts_as_started() {
        let mut activity = Activity::new(BEFORE);
        let nothing = Standing { want: -1, ready: 0, min_scale: 0, initial_scale: 0 };
        assert!(activity.settle(&nothing, NOW, Compat::Strict));
        assert_eq!(activity.active(), Active::No(Idle::NoTraffic));
        assert!(activity.initialized());
    }

    #[test]
    fn a_failed_start_is_reported_until_the_next_one_unless_strict() {
        let failed = settled(Active::Starting(Starting::Queued), 0, 0, Compat::Better).active();
        assert_eq!(failed, Active::No(Idle::TimedOut));
        assert_eq!(settled(failed, 0, 0, Compat::Better).active(), failed);
        let strict = settled(failed, 0, 0, Compat::Strict);
        assert_eq!((strict.active(), strict.since()), (Active::No(Idle::NoTraffic), NOW));
        let again = settled(failed, 1, 0, Compat::Better).active();
        assert_eq!(again, Active::Starting(Starting::Queued));
    }

    #[test]
    fn an_unchanged_state_keeps_its_moment() {
        let activity = settled(Active::Yes, 1, 1, Compat::Better);
        assert_eq!((activity.since(), activity.lasts(NOW)), (BEFORE, Duration::from_secs(4)));
    }

    #[test]
    fn an_unknown_scale_does_not_wake_a_revision() {
        let idle = Active::No(Idle::NoTraffic);
        assert_eq!(settled(idle, -1, 5, Compat::Strict).active(), idle);
        assert_eq!(settled(Active::Yes, -1, 5, Compat::Strict).active(), Active::Yes);
    }
}
