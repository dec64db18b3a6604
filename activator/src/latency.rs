//! A histogram of one revision's latencies, and its percentiles.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// With one digit, the middle of a bucket is within about 3 % of any value in it, and a histogram stays below 4 KiB.
const SIGNIFICANT_DIGITS: u8 = 1;

/// A histogram of latencies in microseconds. It allocates nothing before the first value, and grows with the largest.
#[derive(Default)]
pub(crate) struct Latency(Option<Box<Histogram<u64>>>);

/// The percentiles of a revision's times.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Percentiles {
    /// The number of times that were measured.
    pub count: u64,
    pub p50_seconds: f64,
    pub p95_seconds: f64,
    pub p99_seconds: f64,
}

impl Percentiles {
    /// Returns an upper bound for the percentiles of both sets of times together. The exact values cannot be computed
    /// from percentiles.
    pub(crate) fn upper_bound(self, other: Percentiles) -> Percentiles {
        Percentiles {
            count: self.count + other.count,
            p50_seconds: self.p50_seconds.max(other.p50_seconds),
            p95_seconds: self.p95_seconds.max(other.p95_seconds),
            p99_seconds: self.p99_seconds.max(other.p99_seconds),
        }
    }
}

impl Latency {
    #[inline]
    pub(crate) fn record(&mut self, time: Duration) {
        let micros = time.as_secs() * 1_000_000 + u64::from(time.subsec_micros());
        // Recording cannot fail, because the histogram resizes itself.
        let _ = self.0.get_or_insert_with(new_histogram).record(micros);
    }

    /// Returns a histogram with the values of both.
    pub(crate) fn plus(&self, other: &Latency) -> Latency {
        let mut sum = self.0.clone();
        if let Some(histogram) = &other.0 {
            // Adding cannot fail, because the histogram resizes itself.
            let _ = sum.get_or_insert_with(new_histogram).add(&**histogram);
        }
        Latency(sum)
    }

    /// Returns the percentiles, or `None` before the first value.
    pub(crate) fn percentiles(&self) -> Option<Percentiles> {
        let histogram = self.0.as_ref()?;
        Some(Percentiles {
            count: histogram.len(),
            p50_seconds: quantile_seconds(histogram, 0.5),
            p95_seconds: quantile_seconds(histogram, 0.95),
            p99_seconds: quantile_seconds(histogram, 0.99),
        })
    }
}

/// Returns the middle of the bucket that holds `quantile`, in seconds.
fn quantile_seconds(histogram: &Histogram<u64>, quantile: f64) -> f64 {
    let micros = histogram.median_equivalent(histogram.value_at_quantile(quantile));
    micros as f64 / 1e6
}

#[cold]
fn new_histogram() -> Box<Histogram<u64>> {
    Box::new(Histogram::new(SIGNIFICANT_DIGITS).expect("the number of digits is valid"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_close_to_those_of_the_sorted_times() {
        assert_eq!((size_of::<Latency>(), Latency::default().percentiles()), (size_of::<usize>(), None));
        for seed in 0..100 {
            let mut random = fastrand::Rng::with_seed(seed);
            let digits = 3.0 + random.f64() * 8.0;
            let count = random.usize(1..2000);
            let mut times = Vec::from_iter((0..count).map(|_| 100 + 10_f64.powf(random.f64() * digits) as u64));
            let mut latency = Latency::default();
            times.iter().for_each(|micros| latency.record(Duration::from_micros(*micros)));
            times.sort_unstable();
            let found = latency.percentiles().unwrap();
            assert_eq!(found.count, count as u64);
            for (quantile, seconds) in [(0.5, found.p50_seconds), (0.95, found.p95_seconds), (0.99, found.p99_seconds)]
            {
                let exact = times[(quantile * count as f64).ceil() as usize - 1] as f64 / 1e6;
                assert!((seconds / exact - 1.0).abs() < 0.032, "seed {seed}: {seconds} for {exact}");
            }
        }
    }
}
