//! A revision's histogram of scrape durations.

use runtime::telemetry::prometheus::Histogram;
use std::time::Duration;

/// Upper bounds in seconds, Knative's.
const BOUNDS: [f64; 14] = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1.0, 2.5, 5.0, 7.5, 10.0];

#[derive(Clone, Debug, Default)]
pub(crate) struct Durations {
    /// Rounds per bucket; the last is `+Inf`.
    within: [u64; BOUNDS.len() + 1],
    seconds: f64,
}

impl Durations {
    pub(crate) fn note(&mut self, took: Duration) {
        let seconds = took.as_secs_f64();
        self.within[BOUNDS.partition_point(|bound| *bound < seconds)] += 1;
        self.seconds += seconds;
    }

    pub(crate) fn add(&mut self, other: &Durations) {
        self.within.iter_mut().zip(other.within).for_each(|(all, more)| *all += more);
        self.seconds += other.seconds;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.within.iter().all(|count| *count == 0)
    }

    pub(crate) fn histogram(&self) -> Histogram<'_> {
        Histogram { bounds: &BOUNDS, counts: &self.within, sum: self.seconds }
    }
}
