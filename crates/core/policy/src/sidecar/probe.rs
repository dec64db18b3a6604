//! Readiness probing of an app: the probe schedule and the thresholds for its results.
//!
//! A *check* decides whether the app is ready, by making one or more *attempts*. An eager check
//! repeats its attempts in quick succession, so that it notices at once when a starting app is ready.

use model::moment::Moment;
use std::time::Duration;

/// The interval between eager attempts, as in Knative.
pub(crate) const EAGER_EVERY: Duration = Duration::from_millis(50);
/// The timeout of an eager attempt, as in Knative.
pub const EAGER_ATTEMPT_MAX: Duration = Duration::from_millis(100);
/// The longest duration of an eager check, as in Knative.
pub(crate) const EAGER_MAX: Duration = Duration::from_secs(10);
/// The default timeout of an attempt that is not eager, as for Kubernetes' `timeoutSeconds`.
pub const ATTEMPT_MAX: Duration = Duration::from_secs(1);

/// Returns whether a probe's final response shows that the app is ready.
pub fn passes(status: u16) -> bool {
    (200..400).contains(&status)
}

/// Returns the pause before the next probe of an app that has been responding "not ready" for `unready_for`.
///
/// The pause grows because each response costs the app work, unlike a refused connection. It is an eighth of the time
/// so far, within bounds, so the pause stays small compared with the app's start time.
pub fn backoff(unready_for: Duration) -> Duration {
    (unready_for / 8).clamp(Duration::from_millis(5), Duration::from_millis(150))
}

/// The mode of a readiness check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// The check retries rapidly until enough consecutive attempts pass. Probes without a period use this mode, which
    /// Knative calls "aggressive".
    Eager {
        /// The required number of consecutive successes (`successThreshold`).
        threshold: u32,
    },
    /// One attempt decides. The kubelet repeats the check and applies the thresholds.
    Once {
        /// The attempt's timeout (`timeoutSeconds`).
        limit: Duration,
    },
}

impl Manner {
    /// Chooses the mode from the settings of a Kubernetes probe, in which 0 means unset.
    pub fn new(period_seconds: u32, timeout_seconds: u32, success_threshold: u32) -> Manner {
        if period_seconds == 0 {
            return Manner::Eager { threshold: success_threshold.max(1) };
        }
        let limit = if timeout_seconds == 0 { ATTEMPT_MAX } else { Duration::from_secs(timeout_seconds.into()) };
        Manner::Once { limit }
    }
}

/// A count of consecutive successful attempts. The count carries over between checks, so an app that has reached the
/// threshold passes each later check with one attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Streak {
    successes: u32,
}

impl Streak {
    /// Counts an attempt, and returns whether at least `threshold` attempts in a row have now passed.
    pub fn note(&mut self, passed: bool, threshold: u32) -> bool {
        self.successes = if passed { self.successes.saturating_add(1) } else { 0 };
        passed && self.successes >= threshold
    }
}

/// An eager check in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Eager {
    began: Moment,
    failures: u32,
}

impl Eager {
    /// Starts a check, whose first attempt is due immediately.
    pub fn new(now: Moment) -> Eager {
        Eager { began: now, failures: 0 }
    }

    /// Counts a failed attempt.
    pub fn failed(&mut self) {
        self.failures = self.failures.saturating_add(1);
    }

    /// Returns the number of failed attempts.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Returns the check's deadline.
    pub(crate) fn ends(&self) -> Moment {
        self.began + EAGER_MAX
    }

    /// Returns when to make the next attempt, or `None` if the deadline would have passed by then.
    pub fn next(&self, last_attempt_began: Moment, now: Moment) -> Option<Moment> {
        let next = now.max(last_attempt_began + EAGER_EVERY);
        (next < self.ends()).then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_without_a_period_is_eager() {
        assert_eq!(Manner::new(0, 5, 3), Manner::Eager { threshold: 3 });
        assert_eq!(Manner::new(0, 0, 0), Manner::Eager { threshold: 1 });
        assert_eq!(Manner::new(1, 0, 3), Manner::Once { limit: ATTEMPT_MAX });
        assert_eq!(Manner::new(10, 4, 0), Manner::Once { limit: Duration::from_secs(4) });
    }

    #[test]
    fn successes_count_in_a_row_and_across_checks() {
        let mut streak = Streak::default();
        let seen = [true, true, false, true, true, true, true].map(|passed| streak.note(passed, 3));
        assert_eq!(seen, [false, false, false, false, false, true, true]);
    }

    #[test]
    fn attempts_follow_each_other_in_steps_until_ten_seconds_have_passed() {
        let ms = Moment::from_unix_millis;
        let check = Eager::new(ms(0));
        assert_eq!(check.next(ms(0), ms(1)), Some(ms(50)));
        assert_eq!(check.next(ms(0), ms(100)), Some(ms(100)), "a slow attempt is followed at once");
        assert_eq!(check.next(ms(9_900), ms(9_999)), Some(ms(9_999)));
        assert_eq!(check.next(ms(9_950), ms(9_951)), None);
    }
}
