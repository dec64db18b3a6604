//! A revision's histogram of scrape durations.

use runtime::telemetry::prometheus::Histogram;
use std::time::Duration;

/// The upper bounds of the buckets in seconds, as in Knative.
const BOUNDS: [f64; 14] = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1.0, 2.5, 5.0, 7.5, 10.0];

#[derive(Clone, Debug, Default)]
pub(crate) struct Durations {
    /// The number of scrape rounds in each bucket. The last bucket is `+Inf`.
    counts: [u64; BOUNDS.len() + 1],
    total_seconds: f64,
}

impl Durations {
    pub(crate) fn record(&mut self, took: Duration) {
        let seconds = took.as_secs_f64();
        let bucket = BOUNDS.partition_point(|bound| *bound < seconds);
        self.counts[bucket] += 1;
        self.total_seconds += seconds;
    }

    pub(crate) fn add(&mut self, other: &Durations) {
        for (count, other_count) in self.counts.iter_mut().zip(other.counts) {
            *count += other_count;
        }
        self.total_seconds += other.total_seconds;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.counts.iter().all(|count| *count == 0)
    }

    pub(crate) fn histogram(&self) -> Histogram<'_> {
        Histogram { bounds: &BOUNDS, counts: &self.counts, sum: self.total_seconds }
    }
}
