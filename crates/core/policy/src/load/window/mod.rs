//! Averages and maxima over a sliding window of time buckets.
//!
//! [`Window`] sums all values of the same second and returns a flat or weighted average.
//! [`DelayWindow`] returns the largest recent value.
//!
//! As in Knative, buckets are aligned to the Unix epoch, so a revision's windows share their bucket
//! boundaries. A bucket's *index* counts the buckets since the epoch. Its *slot* is its position in
//! the ring, which is the index modulo the ring's length.

mod delay;

pub use delay::DelayWindow;

use model::compat::Compat;
use model::moment::Moment;
use model::revision::Aggregation;
use std::time::Duration;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// The most buckets in a window: a day of seconds. Valid settings allow at most an hour.
const BUCKETS_MAX: i64 = 86_400;

/// A ring of time buckets with their running total.
///
/// The total is updated incrementally, never recomputed, to match Knative's floating-point results exactly.
#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    /// The ring, which is not allocated while the window is empty.
    buckets: Vec<f64>,
    /// The number of buckets when allocated.
    length: usize,
    /// The duration of one bucket.
    bucket_seconds: i64,
    /// The duration of the window.
    span_nanos: i64,
    /// The index of the bucket at which the current run of writes began, which may have left the window since. `None`
    /// if it is unknown, or there was no write.
    first_written: Option<i64>,
    /// The index of the latest written bucket; `None` before the first write.
    last_written: Option<i64>,
    total: f64,
    aggregation: Aggregation,
}

/// A [`Window`]'s state, for persistence. A restored window gives bit-identical results.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SavedWindow {
    /// The index of the earliest written bucket that counts.
    pub first: Option<i64>,
    /// The index of the latest written bucket.
    pub last: Option<i64>,
    /// The running total. Because of rounding, it can differ from the sum of the buckets.
    pub total: f64,
    /// The buckets, oldest first, without leading zeros.
    pub buckets: Vec<f64>,
}

impl Window {
    /// Creates an empty window of one-second buckets.
    pub(crate) fn new(span: Duration, aggregation: Aggregation) -> Window {
        Window::with_granularity(span, 1, aggregation)
    }

    /// Creates an empty window whose buckets are `seconds` long, and at least one second.
    pub fn with_granularity(span: Duration, seconds: u32, aggregation: Aggregation) -> Window {
        let bucket_seconds = i64::from(seconds.max(1));
        let (length, span_nanos) = layout(span, bucket_seconds);
        Window {
            buckets: Vec::new(),
            length,
            bucket_seconds,
            span_nanos,
            first_written: None,
            last_written: None,
            total: 0.0,
            aggregation,
        }
    }

    /// Exports the state for [`Window::restore`].
    pub(crate) fn save(&self) -> SavedWindow {
        let last = self.last_written.unwrap_or_default();
        let oldest_first = (0..to_i64(self.buckets.len())).rev().map(|age| self.bucket(last - age));
        let buckets = oldest_first.skip_while(|&value| is_positive_zero(value)).collect();
        SavedWindow { first: self.first_written, last: self.last_written, total: self.total, buckets }
    }

    /// Restores saved state into a window over `span`, dropping buckets that do not fit.
    pub(crate) fn restore(span: Duration, aggregation: Aggregation, saved: &SavedWindow) -> Window {
        let mut window = Window::new(span, aggregation);
        // The first write cannot be after the last. If either is `None`, so is the minimum.
        window.first_written = saved.first.min(saved.last);
        window.last_written = saved.last;
        window.total = saved.total;
        let Some(last) = saved.last else { return window };
        // A window of only zeros needs no ring.
        if saved.buckets.is_empty() && is_positive_zero(saved.total) {
            return window;
        }
        window.buckets = vec![0.0; window.length];
        for (age, value) in saved.buckets.iter().rev().take(window.length).enumerate() {
            let slot = window.slot(last.saturating_sub(to_i64(age)));
            window.buckets[slot] = *value;
        }
        window
    }

    pub(crate) fn aggregation(&self) -> Aggregation {
        self.aggregation
    }

    /// Adds `value` to the bucket of `at`. Drops the value if `at` is a whole window before the latest write.
    pub fn record(&mut self, at: Moment, value: f64) {
        self.record_all(self.index_at(at), [value]);
    }

    /// Adds values to the bucket `index`, one after the other.
    pub(crate) fn record_all(&mut self, index: i64, values: impl IntoIterator<Item = f64>) {
        if self.last_written != Some(index) {
            if self.is_too_old(index) {
                return;
            }
            self.extend_to(index);
        }
        if self.buckets.is_empty() {
            self.buckets = vec![0.0; self.length];
        }
        let slot = self.slot(index);
        for value in values {
            self.buckets[slot] += value;
            self.total += value;
        }
    }

    /// Frees the buckets if the window [is empty](Window::is_empty) at `now`.
    pub(crate) fn release(&mut self, now: Moment) {
        if !self.buckets.is_empty() && self.is_empty(now) {
            self.buckets = Vec::new();
            self.total = 0.0;
        }
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.buckets.capacity() * size_of::<f64>()
    }

    /// Returns the average at `now`.
    ///
    /// A flat average covers the buckets from the first write, or the start of the window, to the last write. Gaps
    /// between writes therefore count as zero, but silence since the last write does not.
    pub fn average(&self, now: Moment) -> f64 {
        match self.aggregation {
            Aggregation::Linear => self.flat_average(self.index_at(now)),
            Aggregation::WeightedExponential => self.weighted_average(self.index_at(now)),
        }
    }

    /// Returns the value of the Unix second `index`. Returns `None` outside the recorded range, or if buckets are
    /// longer than a second.
    pub(crate) fn second(&self, index: i64) -> Option<f64> {
        let first = self.first_written?;
        let last = self.last_written?;
        if self.bucket_seconds != 1 || !(first..=last).contains(&index) {
            return None;
        }
        let is_in_ring = last - index < to_i64(self.buckets.len());
        is_in_ring.then(|| self.buckets[self.slot(index)])
    }

    /// Returns the value of each second up to `now`, oldest first; `None` where unknown.
    pub fn seconds(&self, now: Moment) -> Vec<Option<f64>> {
        let newest = self.index_at(now);
        (newest - to_i64(self.length) + 1..=newest).map(|index| self.second(index)).collect()
    }

    /// Returns whether nothing was recorded for longer than the window.
    pub fn is_empty(&self, now: Moment) -> bool {
        match self.last_written {
            Some(last) => self.nanos_between(last, self.index_at(now)) > self.span_nanos,
            None => true,
        }
    }

    /// Changes the window's length. The latest buckets are kept, unless the window is empty at `now`.
    ///
    /// Knative then averages over the whole old length, even if less was recorded, so the average of a
    /// young window drops. [`Compat::Better`] averages only over the recorded buckets that were kept.
    pub fn resize(&mut self, span: Duration, now: Moment, compat: Compat) {
        let (length, span_nanos) = layout(span, self.bucket_seconds);
        if span_nanos == self.span_nanos {
            return;
        }
        let last = if self.is_empty(now) { None } else { self.last_written };
        let old_buckets = std::mem::take(&mut self.buckets);
        let old_length = std::mem::replace(&mut self.length, length);
        self.total = 0.0;
        self.span_nanos = span_nanos;
        let Some(last) = last else {
            self.first_written = None;
            return;
        };
        let kept = to_i64(length.min(old_length));
        if !old_buckets.is_empty() {
            self.buckets = vec![0.0; length];
            for age in 0..kept {
                let value = old_buckets[slot_in_ring(last - age, old_length)];
                self.buckets[slot_in_ring(last - age, length)] = value;
                self.total += value;
            }
        }
        self.first_written = Some(match compat {
            Compat::Strict => last - (to_i64(old_length) - 1),
            Compat::Better => self.first_written.unwrap_or(last).max(last - (kept - 1)),
        });
    }

    /// Returns whether the bucket `index` is at least a whole window before the latest write.
    fn is_too_old(&self, index: i64) -> bool {
        self.last_written.is_some_and(|last| index < last && self.nanos_between(index, last) >= self.span_nanos)
    }

    /// Extends the written range to include the bucket `index`, and clears the buckets that leave the window.
    fn extend_to(&mut self, index: i64) {
        let Some(last) = self.last_written else {
            self.restart(index);
            return;
        };
        self.first_written = Some(self.first_written.map_or(index, |first| first.min(index)));
        if index <= last {
            return;
        }
        if self.nanos_between(last, index) >= self.span_nanos {
            self.restart(index);
            return;
        }
        for new_index in last + 1..=index {
            let slot = self.slot(new_index);
            if let Some(expired) = self.buckets.get_mut(slot) {
                self.total -= *expired;
                *expired = 0.0;
            }
        }
        self.last_written = Some(index);
    }

    /// Clears the window, and starts it again at the bucket `index`.
    fn restart(&mut self, index: i64) {
        self.buckets.fill(0.0);
        self.total = 0.0;
        self.first_written = Some(index);
        self.last_written = Some(index);
    }

    fn flat_average(&self, now_index: i64) -> f64 {
        let Some(last) = self.last_written else { return 0.0 };
        if self.nanos_between(last, now_index) >= self.span_nanos {
            return 0.0;
        }
        let length = to_i64(self.length);
        let silent_buckets = (now_index - last).max(0);
        // Only writes advance the ring, so the slots of the silent buckets still hold values that have left the window.
        let mut sum = self.total;
        for index in last + 1..=last + silent_buckets {
            sum -= self.bucket(index);
        }
        let recorded_buckets = self.first_written.map_or(length, |first| last - first + 1);
        let divisor = recorded_buckets.min(length - silent_buckets);
        debug_assert!(divisor > 0, "a window with a write has at least one bucket");
        round6(sum / divisor as f64)
    }

    /// Returns an average in which the weight of a bucket decays exponentially with its age.
    fn weighted_average(&self, now_index: i64) -> f64 {
        let Some(last) = self.last_written else { return 0.0 };
        if self.nanos_between(last, now_index) > self.span_nanos {
            return 0.0;
        }
        let silent_buckets = (now_index - last).max(0);
        let coefficient = weighted_coefficient(self.length);
        let mut weight = coefficient * decay(coefficient, silent_buckets);
        let mut sum = 0.0;
        for age in 0..to_i64(self.length) - silent_buckets {
            sum += self.bucket(last - age) * weight;
            weight *= 1.0 - coefficient;
        }
        sum
    }

    fn index_at(&self, at: Moment) -> i64 {
        at.unix_seconds().div_euclid(self.bucket_seconds)
    }

    fn slot(&self, index: i64) -> usize {
        slot_in_ring(index, self.length)
    }

    fn bucket(&self, index: i64) -> f64 {
        self.buckets.get(self.slot(index)).copied().unwrap_or(0.0)
    }

    /// Returns the time from one bucket to another, which is negative if `to` is earlier.
    fn nanos_between(&self, from: i64, to: i64) -> i64 {
        (to - from).saturating_mul(self.bucket_seconds).saturating_mul(NANOS_PER_SECOND)
    }
}

/// Returns the weight of the newest bucket in a window of `buckets` buckets. The weight is chosen so that all weights
/// sum to 99.99 %, but is at least 0.2. Both numbers are Knative's.
pub fn weighted_coefficient(buckets: usize) -> f64 {
    const WEIGHT_OUTSIDE_WINDOW: f64 = 1.0 - 0.9999;
    (1.0 - WEIGHT_OUTSIDE_WINDOW.powf(1.0 / buckets as f64)).max(0.2)
}

/// Returns the fraction of a bucket's weight that is left once it is `buckets` buckets old.
pub fn decay(coefficient: f64, buckets: i64) -> f64 {
    (1.0 - coefficient).powf(buckets as f64)
}

/// Returns the number of buckets in a window over `span`, and the span in nanoseconds. Both are capped.
fn layout(span: Duration, bucket_seconds: i64) -> (usize, i64) {
    let bucket_nanos = bucket_seconds.saturating_mul(NANOS_PER_SECOND);
    let span_nanos = i64::try_from(span.as_nanos()).unwrap_or(i64::MAX);
    let span_nanos = span_nanos.clamp(1, bucket_nanos.saturating_mul(BUCKETS_MAX));
    let rounded_up = span_nanos / bucket_nanos + i64::from(span_nanos % bucket_nanos != 0);
    (usize::try_from(rounded_up.max(1)).unwrap_or(1), span_nanos)
}

fn slot_in_ring(index: i64, length: usize) -> usize {
    index.rem_euclid(to_i64(length)) as usize
}

fn to_i64(length: usize) -> i64 {
    i64::try_from(length).unwrap_or(i64::MAX)
}

/// Returns true for `0.0` but not for `-0.0`, because a bit-identical restore must keep the sign.
fn is_positive_zero(number: f64) -> bool {
    number.to_bits() == 0
}

/// Rounds to six decimals, which hides the error that a running total accumulates.
fn round6(number: f64) -> f64 {
    (number * 1e6).round() / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    fn flat(seconds: u64) -> Window {
        Window::new(Duration::from_secs(seconds), Aggregation::Linear)
    }

    fn filled(length: u64, values: &[(i64, f64)]) -> Window {
        let mut window = flat(length);
        for &(at, value) in values {
            window.record(second(at), value);
        }
        window
    }

    #[test]
    fn records_of_one_second_add_up() {
        let mut window = filled(10, &[(5, 1.0)]);
        window.record(second(5) + Duration::from_millis(999), 2.0);
        assert_eq!(window.average(second(5)), 3.0);
    }

    #[test]
    fn holes_count_as_zero_and_silence_at_the_end_does_not() {
        let window = filled(10, &[(0, 4.0), (3, 4.0)]);
        assert_eq!(window.average(second(3)), 2.0);
        assert_eq!(window.average(second(5)), 2.0);
        assert_eq!(filled(3, &[(0, 9.0), (1, 3.0), (2, 3.0)]).average(second(4)), 3.0);
    }

    #[test]
    fn after_exactly_a_window_of_silence_the_average_is_zero_but_valid() {
        let window = filled(10, &[(0, 4.0)]);
        assert_eq!((window.average(second(10)), window.is_empty(second(10))), (0.0, false));
        assert!(window.is_empty(second(11)));
        assert!(flat(10).is_empty(second(0)));
    }

    #[test]
    fn a_late_record_moves_first_back() {
        let window = filled(10, &[(5, 6.0), (3, 3.0)]);
        assert_eq!(window.average(second(5)), 3.0);
    }

    #[test]
    fn a_record_a_whole_window_late_is_dropped() {
        let window = filled(10, &[(10, 6.0), (0, 100.0)]);
        assert_eq!(window.average(second(10)), 6.0);
    }

    #[test]
    fn a_gap_of_a_window_starts_anew() {
        let window = filled(10, &[(0, f64::INFINITY), (10, 2.0)]);
        assert_eq!(window.average(second(10)), 2.0);
    }

    #[test]
    fn resizing_a_young_window_keeps_its_average_unless_strict() {
        let young = filled(20, &[(0, 4.0), (1, 4.0)]);
        let resized = |span: u64, compat| {
            let mut window = young.clone();
            window.resize(Duration::from_secs(span), second(1), compat);
            window.average(second(1))
        };
        assert_eq!((resized(10, Compat::Better), resized(40, Compat::Better)), (4.0, 4.0));
        assert_eq!((resized(10, Compat::Strict), resized(40, Compat::Strict)), (0.8, 0.4));
    }

    #[test]
    fn growing_a_full_window_claims_no_history_that_is_gone() {
        let values: Vec<_> = (0..20).map(|at| (at, 4.0)).collect();
        let mut window = filled(5, &values);
        window.resize(Duration::from_secs(60), second(19), Compat::Better);
        assert_eq!(window.average(second(19)), 4.0);
    }

    #[test]
    fn a_weighted_window_prefers_new_seconds_and_forgets_after_its_length() {
        let mut window = Window::new(Duration::from_secs(6), Aggregation::WeightedExponential);
        window.record(second(0), 1.0);
        window.record(second(1), 2.0);
        let fresh = window.average(second(1));
        assert!(fresh > 1.5 && fresh < 2.0, "{fresh}");
        assert!(window.average(second(2)) < fresh);
        assert_eq!(window.average(second(20)), 0.0);
    }

    #[test]
    fn releasing_an_empty_window_does_not_change_later_results() {
        for aggregation in [Aggregation::Linear, Aggregation::WeightedExponential] {
            let mut kept = Window::new(Duration::from_secs(10), aggregation);
            let mut given_up = kept.clone();
            assert_eq!(given_up.heap_bytes(), 0);
            // Gaps of all lengths about that of the window, and late records.
            let mut at = 1000;
            for step in (0..14).chain((0..14).rev()) {
                at += step;
                given_up.release(second(at));
                assert_eq!(given_up.heap_bytes() == 0, kept.is_empty(second(at)), "{at}");
                for late in [11, 3, 0] {
                    for window in [&mut kept, &mut given_up] {
                        window.record(second(at - late), 1.5);
                    }
                    for ahead in 0..13 {
                        let now = second(at + ahead);
                        let mut later = given_up.clone();
                        later.release(now);
                        for window in [&given_up, &later] {
                            assert_eq!(window.average(now), kept.average(now), "{at} - {late} + {ahead}");
                            assert_eq!(window.is_empty(now), kept.is_empty(now), "{at} - {late} + {ahead}");
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn absurd_times_spans_and_values_do_not_panic() {
        for aggregation in [Aggregation::Linear, Aggregation::WeightedExponential] {
            for span in [Duration::ZERO, Duration::from_millis(1500), Duration::MAX] {
                let mut window = Window::new(span, aggregation);
                let ends = [i64::MIN, 0, i64::MAX].map(Moment::from_unix_nanos);
                for at in ends.into_iter().chain(ends.into_iter().rev()) {
                    window.record(at, f64::NAN);
                    window.average(at);
                    window.is_empty(at);
                    window.resize(Duration::from_secs(3), at, Compat::Strict);
                }
            }
        }
    }
}
