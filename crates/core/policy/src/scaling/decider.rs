//! Keeps a revision's last decision. A [`Status`] also says whether a new decision must be published, and whether a
//! stat triggers a decision before the next tick.

use super::rates::truncate;
use crate::scaling::scale::Decision;
use model::compat::Compat;
use model::revision::ScaleSpec;

/// The outcome of the last valid decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// Desired pods; -1 until the first valid decision.
    pub desired: i32,
    /// The ready pods' spare capacity minus `target-burst-capacity`. While it is negative, requests
    /// go through the activator.
    pub excess_burst_capacity: i32,
}

impl Status {
    /// Returns the status before any decision, as if the initial scale were ready and idle.
    pub fn initial(spec: &ScaleSpec, compat: Compat) -> Status {
        let burst = spec.target_burst_capacity;
        // A burst capacity of -1 always asks for the activator and 0 never does, whatever the pods' capacity.
        let is_path_fixed = burst == -1.0 || burst == 0.0;
        let excess = if is_path_fixed { burst } else { f64::from(spec.initial_scale) * spec.total - burst };
        Status { desired: -1, excess_burst_capacity: truncate(excess, compat) }
    }

    /// Stores the latest decision, if one was made. Returns true if the decision must be published, because it changes
    /// the pod count or may change the request path.
    pub fn inform(&mut self, latest: Option<Status>) -> bool {
        let Some(latest) = latest else { return false };
        let path_may_change = (latest.excess_burst_capacity < 0) != (self.excess_burst_capacity < 0);
        let changed = latest.desired != self.desired || path_may_change;
        *self = latest;
        changed
    }

    /// Whether a stat triggers an immediate decision, because it shows load while no pods are desired. In the default
    /// mode, unlike in Knative, load also triggers a revision's first decision.
    pub fn poke(&self, average_concurrency: f64, compat: Compat) -> bool {
        match compat {
            Compat::Strict => self.desired == 0 && average_concurrency != 0.0,
            Compat::Better => self.desired <= 0 && average_concurrency > 0.0,
        }
    }
}

impl From<&Decision> for Status {
    fn from(decision: &Decision) -> Status {
        Status { desired: decision.desired, excess_burst_capacity: decision.excess_burst_capacity }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT_ZERO: Status = Status { desired: 0, excess_burst_capacity: 0 };

    fn status(desired: i32, excess_burst_capacity: i32) -> Option<Status> {
        Some(Status { desired, excess_burst_capacity })
    }

    #[test]
    fn only_a_changed_count_or_sign_is_published() {
        let mut last = AT_ZERO;
        let published = [status(0, 5), status(0, -1), status(0, -9), status(0, 0), status(1, 0), None]
            .map(|latest| last.inform(latest));
        assert_eq!(published, [false, true, false, true, true, false]);
        assert_eq!(Some(last), status(1, 0));
    }

    #[test]
    fn excess_capacity_is_stored_even_when_not_published() {
        let mut last = AT_ZERO;
        assert!(!last.inform(status(0, 7)));
        assert_eq!(last.excess_burst_capacity, 7);
    }

    #[test]
    fn load_at_zero_decides_at_once_and_before_the_first_decision_unless_strict() {
        let fresh = Status { desired: -1, ..AT_ZERO };
        let busy = Status { desired: 1, ..AT_ZERO };
        for (status, better, strict) in [(AT_ZERO, true, true), (fresh, true, false), (busy, false, false)] {
            assert_eq!(status.poke(0.5, Compat::Better), better);
            assert_eq!(status.poke(0.5, Compat::Strict), strict);
            assert!(!status.poke(0.0, Compat::Better));
        }
        assert!(!AT_ZERO.poke(f64::NAN, Compat::Better));
    }
}
