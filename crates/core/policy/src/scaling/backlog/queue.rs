//! Decides which [`Case`] a backlog is. The modules `sum` and `fallback` compute the pods for that case.

use super::estimate::DURATION_GUESS;
use super::seconds::{LOOKBACK_MAX, Seconds};
use super::{Backlog, Case, Current};
use crate::scaling::evaluate::ScaleInputs;
use model::moment::Moment;
use model::profile::TOLERANCE;

/// The start time to assume without history, in seconds.
const START_GUESS: f64 = 2.0;
/// The seconds over which a backlog's size is compared, if the request duration is unknown.
const SPAN_GUESS: i64 = 2;
/// The seconds that it takes to notice a wrong estimate once a pod is ready.
const CORRECTION_SECONDS: f64 = 6.0;
/// Arrivals are a burst if their peak is this many times the arrivals of a recent second. The ratio is well above
/// 2, because burst reports alone can double a second's arrivals.
pub(super) const BURST_RATIO: f64 = 4.0;
/// The pods are overloaded if the arrivals exceed their throughput by this factor.
const OVERLOAD_RATIO: f64 = 1.2;
/// A backlog is shrinking if it loses this share of the requests that the pods complete.
const SHRINK_SHARE: f64 = 0.1;
/// A backlog is level if it varies by at most this share of its size. Random arrivals would vary it more.
const LEVEL_MARGIN: f64 = 0.05;
/// The margin while pods are becoming ready. It is narrower, because any backlog then levels off at its peak.
const LEVEL_MARGIN_UNSETTLED: f64 = 0.01;

/// The current backlog, with the other inputs of one evaluation.
pub(super) struct Queue<'a> {
    pub(super) backlog: &'a Backlog,
    pub(super) current: Current,
    pub(super) seconds: &'a Seconds<'a>,
    pub(super) inputs: &'a ScaleInputs,
    pub(super) now: Moment,
}

impl Queue<'_> {
    /// Returns the first case that applies.
    pub(super) fn case(&self) -> Case {
        let estimate = &self.backlog.estimate;
        if self.is_near_wait_limit() {
            Case::WaitLimit
        } else if estimate.contradicted_for().is_some() {
            Case::Contradicted
        } else if self.is_stuck() {
            Case::Level
        } else if self.backlog.earlier_peak.is_some() && self.is_burst() {
            Case::Recurring
        } else if self.inputs.ready == 0 && self.current.has_paused {
            Case::Batch
        } else if estimate.duration().is_none() {
            Case::Unmeasured
        } else if self.is_start_overdue() {
            Case::SlowStart
        } else if self.inputs.ready == 0 {
            Case::Waking
        } else {
            Case::Work
        }
    }

    /// Whether requests would time out if the next pod proved the estimated request duration wrong, and more pods had
    /// to start.
    fn is_near_wait_limit(&self) -> bool {
        // Without a concurrency limit, the first pod takes all waiting requests.
        if !self.has_concurrency_limit() {
            return false;
        }
        let Some(wait_limit) = self.seconds.spec.wait_limit else { return false };
        let wait_for_next_pod = self.age() + self.until_next_pod();
        wait_for_next_pod + CORRECTION_SECONDS + self.start_time() > wait_limit.as_secs_f64()
    }

    /// Whether the ready pods keep up with the arrivals, and the backlog still does not shrink. That suggests clients
    /// that send a request only after a response, whose arrivals are only as high as the pods' throughput.
    fn is_stuck(&self) -> bool {
        let seconds = self.seconds;
        let second = self.second();
        let slots = seconds.slots(self.inputs.ready);
        let concurrency = seconds.concurrency(second);
        if self.inputs.ready == 0 || concurrency <= slots {
            return false;
        }

        // The backlog is compared with its size one request duration ago.
        let duration = self.backlog.estimate.duration();
        let span = duration.map_or(SPAN_GUESS, |duration| (duration.ceil() as i64).clamp(1, LOOKBACK_MAX));
        let earlier = second - span;
        let throughput = slots / duration.unwrap_or(DURATION_GUESS);
        let completed = (throughput * span as f64).min(concurrency);
        let is_shrinking = seconds.in_flight(earlier) - concurrency > SHRINK_SHARE * completed;
        if is_shrinking {
            return false;
        }

        // The backlog is settled if it has lasted for that whole span, with the same ready pods.
        let began_at = self.current.first;
        let ready_changed_at = self.backlog.ready.changed_at;
        // `in_flight(earlier)` also reads the second before `earlier`.
        let oldest_sample = earlier - 1;
        let is_settled = earlier >= began_at && oldest_sample > ready_changed_at;

        let arrivals = seconds.recent_arrivals(second);
        let may_be_overloaded = match duration {
            Some(_) => arrivals > throughput * OVERLOAD_RATIO && !self.comes_in_waves(throughput),
            None => self.inputs.starting > 0,
        };
        if may_be_overloaded {
            return false;
        }
        // Without the pods' reports, nothing would notice that requests have become longer. A settled backlog then
        // counts as level.
        let is_unchecked = is_settled && !self.backlog.pods_report;
        let margin = if is_settled { LEVEL_MARGIN } else { LEVEL_MARGIN_UNSETTLED };
        self.is_level(margin) || is_unchecked
    }

    /// Whether arrivals exceed `throughput` only in some seconds, and leave the backlog as it is. Clients that began
    /// together arrive that way if their requests take equally long.
    fn comes_in_waves(&self, throughput: f64) -> bool {
        let [fewest, ..] = self.seconds.sorted_arrivals(self.second());
        fewest <= throughput && self.is_level(LEVEL_MARGIN_UNSETTLED)
    }

    /// Whether the concurrency of the last two seconds is within the share `margin` of the current second's.
    fn is_level(&self, margin: f64) -> bool {
        let second = self.second();
        let current = self.seconds.concurrency(second);
        (second - 2..second).all(|earlier| (self.seconds.concurrency(earlier) - current).abs() <= current * margin)
    }

    /// Whether one of the last three seconds had far fewer arrivals than the backlog's peak.
    fn is_burst(&self) -> bool {
        let [fewest, ..] = self.seconds.sorted_arrivals(self.second());
        fewest * BURST_RATIO < self.current.peak
    }

    /// Whether the first pod has been starting for much longer than the known start time.
    fn is_start_overdue(&self) -> bool {
        let Some(start_time) = self.backlog.start else { return false };
        self.inputs.ready == 0 && self.starting_for() > TOLERANCE * start_time.max(START_GUESS)
    }

    pub(super) fn has_concurrency_limit(&self) -> bool {
        self.seconds.spec.container_concurrency != 0
    }

    /// Returns the Unix second of the evaluation.
    pub(super) fn second(&self) -> i64 {
        self.now.unix_seconds()
    }

    /// Returns the seconds since the backlog began.
    pub(super) fn age(&self) -> f64 {
        (self.second() - self.current.first) as f64
    }

    /// Returns the seconds for which the oldest starting pod has been starting.
    fn starting_for(&self) -> f64 {
        self.backlog.starting_since.map_or(0.0, |since| self.now.since(since).as_secs_f64())
    }

    /// Returns the seconds that a pod is expected to take to start.
    pub(super) fn start_time(&self) -> f64 {
        self.backlog.start.unwrap_or(START_GUESS).max(self.starting_for())
    }

    /// Returns the seconds until the next pod is expected to be ready.
    pub(super) fn until_next_pod(&self) -> f64 {
        self.start_time() - self.starting_for()
    }
}
