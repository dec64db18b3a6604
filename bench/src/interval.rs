//! The 95 % confidence interval of a median.
//!
//! Its ends are two of the values themselves, so it assumes no distribution, and one round
//! in which the host stalled does not widen it for long.

use serde::Serialize;

/// Fewer values have no interval: even their whole range misses the median in more than 5 % of runs.
pub(crate) const VALUES_MIN: usize = 6;
/// A median is precise if both ends of its interval are within this share of it.
const PRECISION: f64 = 0.03;
/// The chance that the true median is beyond one end.
const TAIL: f64 = 0.025;

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Interval {
    pub(crate) low: f64,
    pub(crate) high: f64,
}

impl Interval {
    /// `sorted` holds independent measurements in ascending order.
    pub(crate) fn of_median(sorted: &[f64]) -> Option<Interval> {
        let outside = values_outside(sorted.len())?;
        Some(Interval { low: sorted[outside], high: sorted[sorted.len() - 1 - outside] })
    }

    pub(crate) fn is_precise(self, median: f64) -> bool {
        let margin = PRECISION * median.abs();
        median - self.low <= margin && self.high - median <= margin
    }
}

/// How many of `count` values the interval leaves out at each end. Each value is below the true
/// median with a chance of one half, so the number of those that are is binomial.
fn values_outside(count: usize) -> Option<usize> {
    // In logarithms, because one half to the power of a thousand is too small for an `f64`.
    let mut log_chance = count as f64 * 0.5_f64.ln();
    let mut tail = 0.0;
    for below in 0..count {
        tail += log_chance.exp();
        if tail > TAIL {
            return below.checked_sub(1);
        }
        log_chance += ((count - below) as f64 / (below + 1) as f64).ln();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranks(count: u32) -> Option<(f64, f64)> {
        let sorted: Vec<f64> = (1..=count).map(f64::from).collect();
        Interval::of_median(&sorted).map(|interval| (interval.low, interval.high))
    }

    #[test]
    fn the_ends_are_those_of_the_sign_test() {
        for count in 0..VALUES_MIN as u32 {
            assert_eq!(ranks(count), None);
        }
        assert_eq!(ranks(6), Some((1.0, 6.0)));
        assert_eq!(ranks(9), Some((2.0, 8.0)));
        assert_eq!(ranks(20), Some((6.0, 15.0)));
        assert_eq!(ranks(100), Some((40.0, 61.0)));
        assert_eq!(ranks(2000), Some((956.0, 1045.0)));
    }

    #[test]
    fn both_ends_must_be_near_the_median() {
        assert!(Interval { low: 0.98, high: 1.02 }.is_precise(1.0));
        assert!(!Interval { low: 0.96, high: 1.0 }.is_precise(1.0));
        assert!(!Interval { low: 1.0, high: 1.04 }.is_precise(1.0));
    }
}
