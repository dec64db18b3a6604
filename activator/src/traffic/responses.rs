//! Counts a revision's responses by status class, in total and for the recent past, and keeps their recent latencies.
//!
//! Only totals are counted. They are copied at the start of each period, and the recent counts are the difference
//! between the totals now and the copy from the start of the previous period. A period starts with the first request
//! after the previous period has ended.

use crate::latency::{Latency, Percentiles};
use model::moment::Moment;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(super) const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
/// The index of `5xx` in [`CLASSES`].
const SERVER_ERRORS: usize = 4;
/// The length of a period. [`Recent`] covers the last one or two periods that had requests.
const PERIOD: Duration = Duration::from_secs(60);
/// How long after its start a period is forgotten, because older requests say nothing about the present.
const FORGET_AFTER: Duration = Duration::from_secs(300);

/// What became of the requests of the last one or two minutes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Recent {
    pub requests: u64,
    pub server_errors: u64,
    /// The requests whose client left before a response began.
    pub abandoned: u64,
}

impl Recent {
    pub(super) fn plus(self, other: Recent) -> Recent {
        Recent {
            requests: self.requests + other.requests,
            server_errors: self.server_errors + other.server_errors,
            abandoned: self.abandoned + other.abandoned,
        }
    }

    fn minus(self, other: Recent) -> Recent {
        Recent {
            requests: self.requests - other.requests,
            server_errors: self.server_errors - other.server_errors,
            abandoned: self.abandoned - other.abandoned,
        }
    }
}

#[derive(Default)]
pub(super) struct Responses {
    pub(super) by_class: [u64; CLASSES.len()],
    pub(super) abandoned: u64,
    /// The end of the current period, or `None` before the first request.
    period_ends: Option<Moment>,
    /// The totals when the previous period began. [`Recent`] holds totals here, not a difference.
    before_previous_period: Recent,
    /// The totals when the current period began.
    before_current_period: Recent,
    /// The latencies of the current period. Count a response first, because that may begin a new period.
    pub(super) latency: Latency,
    previous_latency: Latency,
}

impl Responses {
    /// Counts a response. `is_server_error` overrides `status`, because a gRPC call can fail with status 200.
    #[inline]
    pub(super) fn count(&mut self, status: u16, is_server_error: bool, at: Moment) {
        self.begin_period_if_due(at);
        // Status 1xx has index 0. A status beyond the five classes counts towards the nearest one.
        let class = if is_server_error { SERVER_ERRORS } else { usize::from(status / 100).clamp(1, 5) - 1 };
        self.by_class[class] += 1;
    }

    pub(super) fn count_abandoned(&mut self, at: Moment) {
        self.begin_period_if_due(at);
        self.abandoned += 1;
    }

    /// Returns the recent counts, or `None` if there were no recent requests.
    pub(super) fn recent(&self, now: Moment) -> Option<Recent> {
        if !self.is_period_recent(now) {
            return None;
        }
        Some(self.total().minus(self.before_previous_period))
    }

    /// Returns the recent percentiles, or `None` if the app has not responded recently.
    pub(super) fn recent_latency(&self, now: Moment) -> Option<Percentiles> {
        if !self.is_period_recent(now) {
            return None;
        }
        self.latency.plus(&self.previous_latency).percentiles()
    }

    #[inline]
    fn begin_period_if_due(&mut self, now: Moment) {
        if self.period_ends.is_none_or(|end| now >= end) {
            self.begin_period(now);
        }
    }

    #[cold]
    fn begin_period(&mut self, now: Moment) {
        let total = self.total();
        // After a long pause, the period that has just ended is forgotten rather than kept as the previous one.
        self.before_previous_period = if self.is_period_recent(now) { self.before_current_period } else { total };
        self.before_current_period = total;
        // A few old requests decide the p99, so a much shorter pause is enough to forget the latencies.
        let ended = std::mem::take(&mut self.latency);
        let follows_closely = self.period_ends.is_some_and(|end| now.since(end) < PERIOD);
        self.previous_latency = if follows_closely { ended } else { Latency::default() };
        self.period_ends = Some(now + PERIOD);
    }

    /// Returns whether the current period began less than [`FORGET_AFTER`] ago.
    fn is_period_recent(&self, now: Moment) -> bool {
        // The period began `PERIOD` before its end.
        self.period_ends.is_some_and(|end| now.since(end) < FORGET_AFTER - PERIOD)
    }

    fn total(&self) -> Recent {
        let requests = self.by_class.iter().sum::<u64>() + self.abandoned;
        Recent { requests, server_errors: self.by_class[SERVER_ERRORS], abandoned: self.abandoned }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_healthy_past_does_not_hide_todays_errors() {
        let at = |seconds| Moment::from_unix_nanos(0) + Duration::from_secs(seconds);
        let mut responses = Responses::default();
        assert_eq!(responses.recent(at(0)), None);
        (0..3600).for_each(|second| responses.count(200, false, at(second)));
        (3600..3720).for_each(|second| responses.count(200, true, at(second)));
        responses.count_abandoned(at(3719));
        assert_eq!(responses.recent(at(3720)), Some(Recent { requests: 121, server_errors: 120, abandoned: 1 }));
        assert_eq!(responses.recent(at(4000)), None);
        responses.count(999, false, at(4000));
        assert_eq!(responses.recent(at(4000)), Some(Recent { requests: 1, server_errors: 1, abandoned: 0 }));
        assert_eq!(responses.by_class, [0, 3600, 0, 0, 121]);
    }

    #[test]
    fn the_latency_has_the_last_minute_and_nothing_three_minutes_before_the_last_request() {
        let at = |seconds| Moment::from_unix_nanos(0) + Duration::from_secs(seconds);
        for gap in [1, 7, 45, 59, 61, 100, 119, 121, 200, 400] {
            let mut responses = Responses::default();
            for second in (0..2000).step_by(gap as usize) {
                responses.count(200, false, at(second));
                responses.latency.record(Duration::from_millis(if second < 600 { 1000 } else { 10 }));
                let Percentiles { count, p99_seconds, .. } = responses.recent_latency(at(second)).unwrap();
                assert!(count >= second.min(59) / gap && count <= 180 / gap + 1, "{count} at {second}, every {gap}");
                assert!(second < 780 || p99_seconds < 0.011, "{p99_seconds} at {second}, every {gap}");
            }
            assert_eq!(responses.recent_latency(at(2300)), None);
        }
    }
}
