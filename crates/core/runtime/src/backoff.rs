//! The delays of a loop that retries for ever.

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use std::time::Duration;

/// A series of delays, which starts over after a success or at its end.
pub struct Backoff {
    series: ExponentialBuilder,
    /// `None` until the first failure.
    delays: Option<ExponentialBackoff>,
}

impl Backoff {
    pub fn new(series: ExponentialBuilder) -> Backoff {
        Backoff { series, delays: None }
    }

    pub fn doubling(first: Duration, max: Duration) -> Backoff {
        Backoff::new(ExponentialBuilder::new().with_min_delay(first).with_max_delay(max).without_max_times())
    }

    /// Shortens each delay by up to a half, so that those who failed together do not retry together.
    pub fn doubling_with_jitter(first: Duration, max: Duration) -> Backoff {
        Backoff::new(Backoff::doubling(first / 2, max / 2).series.with_jitter())
    }

    /// Counts a failure, and returns the delay before the next attempt.
    pub fn after_failure(&mut self) -> Duration {
        let next = self.delays.as_mut().and_then(Iterator::next);
        next.or_else(|| self.delays.insert(self.series.build()).next()).unwrap_or_default()
    }

    pub fn reset(&mut self) {
        self.delays = None;
    }

    /// Whether a failure has been counted since the last reset.
    pub fn has_failed(&self) -> bool {
        self.delays.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delays_double_to_their_cap_until_a_reset() {
        let [first, max] = [2, 8].map(Duration::from_secs);
        let (mut plain, mut jittered) = (Backoff::doubling(first, max), Backoff::doubling_with_jitter(first, max));
        for _ in 0..2 {
            assert!(!plain.has_failed());
            for delay in [2, 4, 8, 8, 8].map(Duration::from_secs) {
                assert_eq!(plain.after_failure(), delay);
                assert!((delay / 2..=delay).contains(&jittered.after_failure()));
            }
            plain.reset();
            jittered.reset();
        }
    }
}
