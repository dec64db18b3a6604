//! A cumulative histogram.

use super::instruments::Unit;
use std::sync::atomic::{AtomicU64, Ordering};

/// Knative's bucket bounds, in seconds.
const SECONDS: [f64; 14] = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1.0, 2.5, 5.0, 7.5, 10.0];

/// The same bounds in nanoseconds, the unit of recording.
const NANOS: [u64; 14] = [
    5_000_000,
    10_000_000,
    25_000_000,
    50_000_000,
    75_000_000,
    100_000_000,
    250_000_000,
    500_000_000,
    750_000_000,
    1_000_000_000,
    2_500_000_000,
    5_000_000_000,
    7_500_000_000,
    10_000_000_000,
];

/// Knative's bucket bounds, in bytes.
const BYTES: [f64; 15] =
    [0.0, 5.0, 10.0, 25.0, 50.0, 75.0, 100.0, 250.0, 500.0, 750.0, 1000.0, 2500.0, 5000.0, 7500.0, 10_000.0];

const WHOLE_BYTES: [u64; 15] = [0, 5, 10, 25, 50, 75, 100, 250, 500, 750, 1000, 2500, 5000, 7500, 10_000];

const NANOS_PER_SECOND: f64 = 1e9;

/// Bucket counts and a sum. Each is one relaxed add, so a reader may see a sample in only one of them.
///
/// The sum shares a cache line with the lowest buckets, which are the most used.
#[repr(C)]
pub(super) struct Histogram<const N: usize> {
    sum: AtomicU64,
    buckets: [AtomicU64; N],
}

/// In seconds; records nanoseconds.
pub(super) type Seconds = Histogram<{ NANOS.len() + 1 }>;
pub(super) type Bytes = Histogram<{ WHOLE_BYTES.len() + 1 }>;

impl Seconds {
    pub(super) fn record(&self, nanos: u64) {
        self.add(&NANOS, nanos);
    }
}

impl Bytes {
    pub(super) fn record(&self, bytes: u64) {
        self.add(&WHOLE_BYTES, bytes);
    }
}

impl<const N: usize> Default for Histogram<N> {
    fn default() -> Histogram<N> {
        Histogram { sum: AtomicU64::new(0), buckets: std::array::from_fn(|_| AtomicU64::new(0)) }
    }
}

impl<const N: usize> Histogram<N> {
    fn add(&self, bounds: &[u64], value: u64) {
        let bucket = bounds.iter().position(|bound| value <= *bound).unwrap_or(bounds.len());
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        if value > 0 {
            self.sum.fetch_add(value, Ordering::Relaxed);
        }
    }

    /// The non-cumulative bucket counts, and the sum in the recording unit.
    pub(super) fn read(&self) -> (Vec<u64>, u64) {
        let counts = self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed)).collect();
        (counts, self.sum.load(Ordering::Relaxed))
    }
}

/// The bucket bounds in the exported unit.
pub(super) fn bounds(unit: Unit) -> &'static [f64] {
    match unit {
        Unit::Seconds => &SECONDS,
        Unit::Bytes | Unit::Of(_) => &BYTES,
    }
}

/// Converts a recorded sum to the exported unit.
#[expect(clippy::cast_precision_loss, reason = "sums beyond 2^53 are shown rounded")]
pub(super) fn shown(unit: Unit, sum: u64) -> f64 {
    match unit {
        Unit::Seconds => sum as f64 / NANOS_PER_SECOND,
        Unit::Bytes | Unit::Of(_) => sum as f64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_belongs_to_its_own_bucket() {
        let seconds = Seconds::default();
        for value in [0, 5_000_000, 5_000_001, 10_000_000_000, 10_000_000_001] {
            seconds.record(value);
        }
        let (counts, sum) = seconds.read();
        assert_eq!((counts[0], counts[1], counts[13], counts[14]), (2, 1, 1, 1));
        assert!((shown(Unit::Seconds, sum) - 20.010_000_002).abs() < 1e-9);
        let bytes = Bytes::default();
        bytes.record(0);
        bytes.record(10_001);
        assert_eq!((bytes.read().0[0], bytes.read().0[15]), (1, 1));
    }

    #[test]
    fn whole_and_shown_bounds_agree() {
        let whole: Vec<f64> = NANOS.iter().map(|bound| shown(Unit::Seconds, *bound)).collect();
        assert_eq!(whole, SECONDS);
        let whole: Vec<f64> = WHOLE_BYTES.iter().map(|bound| shown(Unit::Bytes, *bound)).collect();
        assert_eq!(whole, BYTES);
    }
}
