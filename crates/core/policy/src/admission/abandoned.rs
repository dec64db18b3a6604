//! Limits how long an abandoned request keeps its slot. That time is called the *hold*.
//!
//! A request is abandoned if its client leaves while the app works on it. An app that then neither responds nor closes
//! the connection may still be working, or may only keep a long poll open, which costs it nothing. The pod's other
//! responses tell the two cases apart, so the hold follows their durations.
//!
//! A held slot does not count as load. If other requests need the slot, they wait, and they count as load instead.

use std::time::Duration;

/// The longest hold, which equals gunicorn's request timeout.
pub const HOLD_MAX: Duration = Duration::from_secs(30);
/// The shortest hold.
pub const HOLD_MIN: Duration = Duration::from_secs(1);
/// A hold lasts this many times the pod's longest recent response.
const HOLD_FACTOR: u32 = 3;
/// The number of responses in a batch. The current batch and the previous batch count as recent.
const BATCH_SIZE: u32 = 32;

/// The most abandoned requests that are held at a pod without a concurrency limit. Such a pod has no slots to protect,
/// so the requests are held only to measure how slowly it responds.
pub const HOLDS_WITHOUT_LIMIT_MAX: usize = 32;

/// How long one pod has recently taken to begin its responses.
#[derive(Clone, Copy, Debug, Default)]
pub struct ResponseTimes {
    /// The longest response time in the current batch.
    current: Option<Duration>,
    /// The longest response time in the previous batch.
    previous: Option<Duration>,
    /// The number of responses in the current batch.
    count: u32,
}

impl ResponseTimes {
    /// Records how long the pod took to begin a response.
    pub fn note(&mut self, took: Duration) {
        if self.count == BATCH_SIZE {
            self.previous = self.current.take();
            self.count = 0;
        }
        self.current = self.current.max(Some(took));
        self.count += 1;
    }

    /// Returns how long an abandoned request may keep its slot. Before the pod's first response, that is [`HOLD_MAX`].
    pub fn hold(&self) -> Duration {
        let longest = self.current.max(self.previous).unwrap_or(HOLD_MAX);
        longest.saturating_mul(HOLD_FACTOR).clamp(HOLD_MIN, HOLD_MAX)
    }

    /// Returns the response time below which a response would not change the hold, and need not be recorded.
    pub fn negligible(&self) -> Duration {
        // A hold above the minimum shrinks only as fast responses fill the batches, so then every response counts.
        if self.hold() == HOLD_MIN { HOLD_MIN / HOLD_FACTOR } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_is_three_times_the_longest_recent_response_within_its_bounds() {
        let mut times = ResponseTimes::default();
        assert_eq!((times.hold(), times.negligible()), (HOLD_MAX, Duration::ZERO));
        for (millis, seconds) in [(10, 1), (2000, 6), (10, 6), (60_000, 30)] {
            times.note(Duration::from_millis(millis));
            assert_eq!(times.hold(), Duration::from_secs(seconds), "after {millis} ms");
        }
        for hold in [HOLD_MAX, HOLD_MIN] {
            (0..BATCH_SIZE).for_each(|_| times.note(Duration::ZERO));
            assert_eq!(times.hold(), hold);
        }
        times.note(times.negligible());
        assert_eq!(times.hold(), HOLD_MIN);
    }
}
