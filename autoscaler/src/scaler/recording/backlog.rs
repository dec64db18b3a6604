//! The recorded form of the state that sizes a revision for a backlog.

use super::number::Number;
use super::ranges::{checked_candidates, checked_second};
use model::moment::Moment;
use model::revision::WindowSpec;
use policy::scaling::backlog::{Backlog, Check, Current, Estimate, ReadyPods, UnderBacklog, Work};
use serde::{Deserialize, Serialize};

/// The recorded form of [`Backlog`], which explains the fields. Times are Unix seconds, except for `starting_since`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Queue {
    /// The [`Estimate`]: the seconds and the requests of `past`, the same two of `new`, and `in_flight`.
    estimate: [Number; 5],
    /// The [`UnderBacklog`]: the seconds and the requests of `work`, and `duration`, or 0 if there is no duration.
    #[serde(rename = "during")]
    under_backlog: Option<[Number; 3]>,
    /// The [`Check`]: `expected`, and the seconds and the requests of `work`. Recordings of release 0.2.0 lack this
    /// field and the next three.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    check: Option<[Number; 3]>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contradicted_for: Option<Number>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    earlier_peak: Option<Number>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    longest: Option<Number>,
    pods_report: bool,
    start: Option<Number>,
    /// In Unix nanoseconds.
    starting_since: Option<i64>,
    /// The fields of [`ReadyPods`]: `pods` and `changed_at`.
    ready: (u32, i64),
    evaluated: Option<i64>,
    /// The fields of [`Current`]: `first`, `peak` and `has_paused`.
    current: Option<(i64, Number, bool)>,
    burst_reported: Option<i64>,
    last: Option<i64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    began_at_zero: bool,
    needed: Vec<(i64, i32)>,
    recent: Vec<(i64, i32)>,
}

/// The state that older recordings have in place of [`Queue`]. Only the fields that are still of use are read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Overload {
    /// The seconds that requests have spent at the pods.
    served: Number,
    /// The number of those requests.
    ended: Number,
}

impl Overload {
    pub(super) fn past_work(self) -> Work {
        work(self.served, self.ended)
    }
}

impl Queue {
    pub(super) fn of(backlog: &Backlog) -> Queue {
        let Backlog {
            estimate: Estimate { past, new, in_flight, longest, backlog: under_backlog },
            pods_report,
            start,
            starting_since,
            ready,
            evaluated,
            current,
            burst_reported,
            last,
            began_at_zero,
            earlier_peak,
            needed,
            recent,
            sizing: _,
        } = backlog;
        Queue {
            estimate: [past.seconds, past.requests, new.seconds, new.requests, *in_flight].map(Number),
            under_backlog: under_backlog.map(under_backlog_numbers),
            check: under_backlog.map(|estimate| check_numbers(estimate.check)),
            contradicted_for: under_backlog.and_then(|estimate| estimate.contradicted_for).map(Number),
            earlier_peak: earlier_peak.map(Number),
            longest: longest.map(Number),
            pods_report: *pods_report,
            start: start.map(Number),
            starting_since: starting_since.map(Moment::unix_nanos),
            ready: (ready.pods, ready.changed_at),
            evaluated: *evaluated,
            current: current.map(|Current { first, peak, has_paused }| (first, Number(peak), has_paused)),
            burst_reported: *burst_reported,
            last: *last,
            began_at_zero: *began_at_zero,
            needed: needed.values(),
            recent: recent.values(),
        }
    }

    pub(super) fn backlog(self, windows: &WindowSpec) -> Result<Backlog, String> {
        let (pods, changed_at) = self.ready;
        let current = self.current.map(|(first, peak, has_paused)| Current { first, peak: peak.get(), has_paused });
        let current_since = current.map(|current| current.first);
        let seconds = [Some(changed_at), self.evaluated, current_since, self.burst_reported, self.last];
        for second in seconds.into_iter().flatten() {
            checked_second("backlog", second)?;
        }
        // A new backlog supplies the lengths of the sliding windows, which are not recorded.
        let empty = Backlog::new(windows);
        Ok(Backlog {
            estimate: self.estimate(),
            pods_report: self.pods_report,
            start: self.start.map(Number::get),
            starting_since: self.starting_since.map(Moment::from_unix_nanos),
            ready: ReadyPods { pods, changed_at },
            evaluated: self.evaluated,
            current,
            burst_reported: self.burst_reported,
            last: self.last,
            began_at_zero: self.began_at_zero,
            earlier_peak: self.earlier_peak.map(Number::get),
            needed: empty.needed.with_values(&checked_candidates("needed", self.needed)?),
            recent: empty.recent.with_values(&checked_candidates("recent", self.recent)?),
            sizing: None,
        })
    }

    fn estimate(&self) -> Estimate {
        let [past_seconds, past_requests, new_seconds, new_requests, in_flight] = self.estimate;
        Estimate {
            past: work(past_seconds, past_requests),
            new: work(new_seconds, new_requests),
            in_flight: in_flight.get(),
            longest: self.longest.map(Number::get),
            backlog: self.under_backlog(),
        }
    }

    fn under_backlog(&self) -> Option<UnderBacklog> {
        let [seconds, requests, duration] = self.under_backlog?;
        let duration = if duration.get() > 0.0 { Some(duration.get()) } else { None };
        let check = match self.check {
            Some([expected, seconds, requests]) => Check { expected: expected.get(), work: work(seconds, requests) },
            None => Check::new(duration),
        };
        let contradicted_for = self.contradicted_for.map(Number::get);
        Some(UnderBacklog { work: work(seconds, requests), duration, check, contradicted_for })
    }
}

fn under_backlog_numbers(estimate: UnderBacklog) -> [Number; 3] {
    [estimate.work.seconds, estimate.work.requests, estimate.duration.unwrap_or(0.0)].map(Number)
}

fn check_numbers(check: Check) -> [Number; 3] {
    [check.expected, check.work.seconds, check.work.requests].map(Number)
}

fn work(seconds: Number, requests: Number) -> Work {
    Work { seconds: seconds.get(), requests: requests.get() }
}
