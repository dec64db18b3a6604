//! The maximum over a sliding window of time buckets.
//!
//! The window keeps only the values that can still become the maximum. A new value displaces every
//! older value that is no larger, because those would expire before it. The remaining candidates
//! are in decreasing order, so the oldest is the maximum.

use model::moment::Moment;
use std::collections::VecDeque;
use std::time::Duration;

/// The largest of the values recorded within a span (`scale-down-delay`).
///
/// The span is rounded up to whole buckets. Values expire only when another value is recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelayWindow {
    /// The candidates for the maximum, oldest first.
    candidates: VecDeque<Candidate>,
    /// The number of buckets in the span.
    span_buckets: i64,
    /// The duration of one bucket.
    granularity: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Candidate {
    /// The index of the bucket in which the value was recorded.
    bucket: i64,
    value: i32,
}

impl DelayWindow {
    /// Creates an empty window over `span`. `granularity` is truncated to whole seconds, and is at least one second.
    pub fn new(span: Duration, granularity: Duration) -> DelayWindow {
        let granularity = Duration::from_secs(granularity.as_secs().max(1));
        DelayWindow { candidates: VecDeque::new(), span_buckets: bucket_count(span, granularity), granularity }
    }

    /// Records `value` and returns the window's maximum.
    pub fn record(&mut self, at: Moment, value: i32) -> i32 {
        let bucket = self.push(self.bucket_of(at), value);
        while self.candidates.front().is_some_and(|oldest| self.has_expired(oldest, bucket)) {
            self.candidates.pop_front();
        }
        self.largest().unwrap_or(value)
    }

    /// Returns the maximum as of the last recording, or `None` if the window is empty.
    pub(crate) fn largest(&self) -> Option<i32> {
        self.candidates.front().map(|oldest| oldest.value)
    }

    /// Changes the span, and keeps the recorded values.
    pub(crate) fn resize(&mut self, span: Duration) {
        self.span_buckets = bucket_count(span, self.granularity);
    }

    /// Returns the bucket and the value of each candidate for the maximum, oldest first.
    pub fn values(&self) -> Vec<(i64, i32)> {
        self.candidates.iter().map(|candidate| (candidate.bucket, candidate.value)).collect()
    }

    /// Restores the output of [`DelayWindow::values`].
    pub fn with_values(mut self, values: &[(i64, i32)]) -> DelayWindow {
        // The next `record` removes expired values.
        for &(bucket, value) in values {
            self.push(bucket, value);
        }
        self
    }

    /// Frees the values if all have expired.
    pub(crate) fn release(&mut self, now: Moment) {
        let bucket = self.bucket_of(now);
        if self.candidates.back().is_some_and(|newest| self.has_expired(newest, bucket)) {
            self.candidates = VecDeque::new();
        }
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.candidates.capacity() * size_of::<Candidate>()
    }

    /// Adds a value, and removes the candidates that it displaces. Returns the bucket in which the value counts.
    fn push(&mut self, bucket: i64, value: i32) -> i64 {
        // If time goes back, the value joins the newest bucket, which keeps the candidates sorted.
        let bucket = self.candidates.back().map_or(bucket, |newest| newest.bucket.max(bucket));
        while self.candidates.back().is_some_and(|newest| newest.value <= value) {
            self.candidates.pop_back();
        }
        // If the same bucket has a larger value, both expire together, so the new value can never be the maximum.
        if self.candidates.back().is_none_or(|newest| newest.bucket != bucket) {
            self.candidates.push_back(Candidate { bucket, value });
        }
        bucket
    }

    fn bucket_of(&self, at: Moment) -> i64 {
        let seconds = i64::try_from(self.granularity.as_secs()).unwrap_or(i64::MAX);
        at.unix_seconds().div_euclid(seconds)
    }

    fn has_expired(&self, candidate: &Candidate, current_bucket: i64) -> bool {
        current_bucket.saturating_sub(candidate.bucket) >= self.span_buckets
    }
}

/// Returns how many buckets it takes to cover `span`, and at least one.
fn bucket_count(span: Duration, granularity: Duration) -> i64 {
    let buckets = span.as_nanos().div_ceil(granularity.as_nanos()).max(1);
    i64::try_from(buckets).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    #[test]
    fn the_largest_value_stays_until_its_bucket_is_too_old() {
        let mut window = DelayWindow::new(Duration::from_secs(6), Duration::from_secs(2));
        let seen = [(0, 9), (2, 3), (4, 5), (6, 1), (8, 1), (10, 1)];
        let largest = seen.map(|(at, value)| window.record(second(at), value));
        assert_eq!(largest, [9, 9, 9, 5, 5, 1]);
    }

    #[test]
    fn a_resized_delay_window_keeps_what_it_has_seen() {
        let mut window = DelayWindow::new(Duration::from_secs(60), Duration::from_secs(2));
        window.record(second(0), 9);
        window.resize(Duration::from_secs(10));
        assert_eq!(window.record(second(2), 1), 9);
        assert_eq!(window.record(second(10), 1), 1);
    }

    #[test]
    fn a_step_back_in_time_neither_panics_nor_brings_back_old_values() {
        let mut window = DelayWindow::new(Duration::from_secs(4), Duration::from_secs(2));
        window.record(second(100), 2);
        assert_eq!(window.record(second(0), 1), 2);
        assert_eq!(window.record(Moment::MIN, 3), 3);
        assert_eq!(window.record(second(102), 1), 3);
    }
}
