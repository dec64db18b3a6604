//! A revision's responses by class, in all and lately.

use model::moment::Moment;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(super) const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
const SERVER_ERRORS: usize = 4;
/// [`Recent`] covers the last one or two of these that had requests.
const PERIOD: Duration = Duration::from_secs(60);
/// Requests that are older say nothing about the present.
const FORGET_AFTER: Duration = Duration::from_secs(300);

/// What became of the requests of the last one or two minutes.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Recent {
    pub requests: u64,
    pub server_errors: u64,
    /// Their clients left before a response began.
    pub abandoned: u64,
}

#[derive(Default)]
pub(super) struct Responses {
    pub(super) by_class: [u64; CLASSES.len()],
    pub(super) abandoned: u64,
    /// `None` before the first request.
    period_ends: Option<Moment>,
    /// The totals when the previous and the current period began.
    marks: [Recent; 2],
}

impl Responses {
    /// A gRPC call can be a server error with status 200.
    #[inline]
    pub(super) fn count(&mut self, status: u16, is_server_error: bool, at: Moment) {
        self.advance(at);
        let class = if is_server_error { SERVER_ERRORS } else { usize::from(status / 100).clamp(1, 5) - 1 };
        self.by_class[class] += 1;
    }

    pub(super) fn count_abandoned(&mut self, at: Moment) {
        self.advance(at);
        self.abandoned += 1;
    }

    pub(super) fn recent(&self, now: Moment) -> Option<Recent> {
        let total = self.total();
        let before = self.marks[0];
        self.is_remembered(now).then_some(Recent {
            requests: total.requests - before.requests,
            server_errors: total.server_errors - before.server_errors,
            abandoned: total.abandoned - before.abandoned,
        })
    }

    #[inline]
    fn advance(&mut self, now: Moment) {
        if self.period_ends.is_none_or(|end| now >= end) {
            self.begin_period(now);
        }
    }

    #[cold]
    fn begin_period(&mut self, now: Moment) {
        let total = self.total();
        self.marks = [if self.is_remembered(now) { self.marks[1] } else { total }, total];
        self.period_ends = Some(now + PERIOD);
    }

    fn is_remembered(&self, now: Moment) -> bool {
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
}
