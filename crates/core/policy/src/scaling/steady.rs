//! Hysteresis: stops the pod count from flapping when load sits at the boundary between two counts.
//!
//! A count that has lasted for a while is held as long as the load almost needs it. Each held pod spends credit, and
//! the revision earns credit as a small share of its pod-seconds. After a real drop in load the credit runs out, and
//! the count follows.

use model::moment::Moment;
use std::time::Duration;

/// A count is held if a load that is higher by this fraction would need it.
const BAND: f64 = 0.05;
/// If the stable average exceeds the panic average by this fraction, the load is falling and no count is held.
const FALLING_MARGIN: f64 = 0.1;
/// The share of all pod-seconds that a revision earns as credit.
const CREDIT_SHARE: f64 = 0.035;
/// The credit with which a revision wakes, in seconds per desired pod.
const CREDIT_INITIAL: f64 = 6.0;
/// The most credit, in seconds per desired pod.
const CREDIT_MAX: f64 = 60.0;
/// The most time between two decisions that counts when credit is earned and spent.
const ELAPSED_MAX: Duration = Duration::from_secs(10);

/// The last pod count, and the credit for holding it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Steady {
    /// The last pod count.
    pub pods: i32,
    /// The remaining credit, in pod-seconds.
    pub credit: f64,
    /// The time of the last decision.
    pub at: Option<Moment>,
    /// When the count last changed.
    pub since: Option<Moment>,
}

impl Steady {
    /// Updates the credit and the count. Returns the previous count if it should be held, otherwise `desired`.
    ///
    /// `load` has the stable and the panic window's load in pods: each average divided by the target. A count is held
    /// only once it has lasted for `min_age`. Without a `min_age`, no count is held.
    pub(crate) fn hold(&mut self, desired: i32, load: (f64, f64), min_age: Option<Duration>, now: Moment) -> i32 {
        let elapsed = self.at.map_or(Duration::ZERO, |at| now.since(at).min(ELAPSED_MAX)).as_secs_f64();
        self.at = Some(now);
        self.earn_credit(desired, elapsed);

        let (stable_pods, panic_pods) = load;
        let is_scale_down = desired > 0 && desired < self.pods;
        let is_falling = panic_pods * (1.0 + FALLING_MARGIN) < stable_pods;
        let is_almost_needed = (stable_pods * (1.0 + BAND)).ceil() >= f64::from(self.pods);
        let is_old_enough = min_age.is_some_and(|min_age| self.has_lasted(min_age, now));
        let should_hold = is_scale_down && !is_falling && is_almost_needed && is_old_enough;

        let cost = f64::from(self.pods.saturating_sub(desired)) * elapsed;
        if should_hold && cost <= self.credit {
            self.credit -= cost;
        } else if desired != self.pods {
            self.pods = desired;
            self.since = Some(now);
        }
        self.pods
    }

    /// Adds the credit that the `desired` pods have earned in `elapsed` seconds.
    fn earn_credit(&mut self, desired: i32, elapsed: f64) {
        let pods = f64::from(desired.max(1));
        let is_waking = self.pods == 0 && desired > 0;
        if is_waking {
            self.credit = self.credit.max(CREDIT_INITIAL * pods);
        }
        self.credit = (self.credit + CREDIT_SHARE * pods * elapsed).min(CREDIT_MAX * pods);
    }

    /// Whether the count has been unchanged for `duration`.
    fn has_lasted(&self, duration: Duration, now: Moment) -> bool {
        self.since.is_some_and(|since| now.since(since) >= duration)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    const AFTER: Option<Duration> = Some(Duration::from_secs(60));

    #[test]
    fn a_dip_is_held_and_a_fall_is_followed() {
        let mut steady = Steady::default();
        assert_eq!(steady.hold(3, (2.02, 2.02), AFTER, second(0)), 3);
        assert_eq!(steady.hold(2, (1.99, 1.99), AFTER, second(60)), 3);
        assert_eq!(steady.hold(2, (1.99, 1.5), AFTER, second(62)), 2);
        assert_eq!(steady.hold(0, (0.0, 0.0), AFTER, second(64)), 0);
    }

    #[test]
    fn what_holding_costs_is_bounded() {
        let mut steady = Steady::default();
        steady.hold(2, (1.01, 1.01), AFTER, second(-60));
        let held = (1..=500).filter(|tick| steady.hold(1, (0.99, 0.99), AFTER, second(tick * 2)) == 2).count();
        assert!((2..=40).contains(&held), "{held}");
    }

    #[test]
    fn nothing_is_held_that_is_new_or_may_not_be() {
        let mut steady = Steady::default();
        steady.hold(3, (2.02, 2.02), AFTER, second(0));
        assert_eq!(steady.hold(2, (1.99, 1.99), None, second(90)), 2);
        assert_eq!(steady.hold(1, (0.99, 0.99), AFTER, second(100)), 1);
    }
}
