//! A revision's last decision, and the rules for when to publish a new one and which stats trigger
//! one immediately.

use crate::scale::{Decision, whole};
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
    /// The status before any decision, as if the initial scale were ready and idle.
    pub fn initial(spec: &ScaleSpec, compat: Compat) -> Status {
        let burst = spec.target_burst_capacity;
        let excess =
            if burst == -1.0 || burst == 0.0 { burst } else { f64::from(spec.initial_scale) * spec.total - burst };
        Status { desired: -1, excess_burst_capacity: whole(excess, compat) }
    }

    /// Stores a decision (`None` if none was made). Returns whether to publish it: the pod count changed, or the excess
    /// burst capacity changed sign (0 counts as positive).
    pub fn inform(&mut self, latest: Option<Status>) -> bool {
        let Some(latest) = latest else { return false };
        let path_may_change = (latest.excess_burst_capacity < 0) != (self.excess_burst_capacity < 0);
        let changed = latest.desired != self.desired || path_may_change;
        *self = latest;
        changed
    }

    /// Whether a stat triggers an immediate decision: it shows load while no pods are desired. Unlike Knative, the
    /// default mode also does this before the first decision.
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
