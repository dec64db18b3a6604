//! Hysteresis: stops the pod count from flapping when load sits at the boundary between two counts.
//!
//! A scale-down is deferred while the load stays within a band of a count that has been stable for
//! a while. Holding spends a budget proportional to total pod-seconds, so a real drop in load is
//! followed once that budget runs out.

use model::moment::Moment;
use std::time::Duration;

/// The count is held while the load is within this fraction of needing it.
const BAND: f64 = 0.05;
/// The load is falling, and no count is held, if the panic window is this fraction below the stable one.
const FALLING: f64 = 0.1;
/// Share of all pod-seconds that may go into holding.
const SHARE: f64 = 0.035;
/// The initial and the largest budget, in seconds per desired pod.
const FIRST: f64 = 6.0;
const MOST: f64 = 60.0;
/// Caps the interval between two decisions in the budget's accounting.
const APART_MAX: Duration = Duration::from_secs(10);

/// The last pod count, and the budget for holding it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Steady {
    /// The last pod count.
    pub pods: i32,
    /// The remaining budget, in pod-seconds.
    pub credit: f64,
    /// The time of the last decision.
    pub at: Option<Moment>,
    /// When the count last changed.
    pub since: Option<Moment>,
}

impl Steady {
    /// Returns the previous count if it should be held, otherwise `desired`.
    ///
    /// `load` and `newest` are the stable and panic averages, in pods. A count is held only once it has lasted for
    /// `after`; `None` disables holding.
    pub fn hold(&mut self, desired: i32, (load, newest): (f64, f64), after: Option<Duration>, now: Moment) -> i32 {
        let apart = self.at.map_or(Duration::ZERO, |at| now.since(at).min(APART_MAX)).as_secs_f64();
        let most = f64::from(desired.max(1));
        if self.pods == 0 && desired > 0 {
            self.credit = self.credit.max(FIRST * most);
        }
        self.credit = (self.credit + SHARE * most * apart).min(MOST * most);
        self.at = Some(now);
        let falls = newest * (1.0 + FALLING) < load;
        let near = !falls && (load * (1.0 + BAND)).ceil() >= f64::from(self.pods);
        let long = after.is_some_and(|after| self.since.is_some_and(|since| now.since(since) >= after));
        let cost = f64::from(self.pods.saturating_sub(desired)) * apart;
        if long && desired > 0 && desired < self.pods && near && cost <= self.credit {
            self.credit -= cost;
        } else if desired != self.pods {
            self.pods = desired;
            self.since = Some(now);
        }
        self.pods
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
