//! Decides which [`Case`] a backlog is, and how many pods that case orders.

use super::estimate::DURATION_GUESS;
use super::seconds::{BACK_MAX, Rate, Seconds};
use super::{Backlog, Case, Current, Sum};
use crate::scaling::evaluate::ScaleInputs;
use model::moment::Moment;
use model::profile::TOLERANCE;

/// A backlog is drained in this share of the time that it takes to build up, which adds as much to the waiting.
const DRAIN: f64 = 0.3;
/// The least seconds for that. Pods that start together slow each other, which costs a quick start more than they save.
const DRAIN_MIN: f64 = 1.5;
/// Arrivals that cause a backlog may still be rising.
pub(super) const HEADROOM: f64 = 1.1;
/// The most seconds of work that the ready pods are trusted to clear. Only a start can correct the start time.
const CREDIT_MAX: f64 = 5.0;
/// The start time to assume without history, in seconds.
const START_GUESS: f64 = 2.0;
/// The seconds from a pod's start until a wrong estimate is corrected.
const CORRECTION: f64 = 6.0;
/// The pods that even a small backlog may get, in case the estimate is wrong.
const FEW: f64 = 4.0;
/// The pods for a backlog whose need cannot be computed.
const MODEST: f64 = 10.0;
/// The most pods to order for each second of waiting, if the requests' duration is unknown.
const GUESS_PER_SECOND: f64 = 4.0;
/// The most pods to order at once for arrivals whose duration is a guess.
const GUESS_MAX: f64 = 16.0;
/// One step towards Knative's count multiplies the pods by at most this much.
const GROWTH: f64 = 4.0;
/// The time between two such steps.
const STEP_SECONDS: f64 = 2.0;
/// A batch at zero is sized for requests that take this many times the estimate.
const BATCH_MARGIN: f64 = 10.0;
/// A burst's peak is this many times the arrivals around it. Burst reports alone can double a second.
const BURST_RATIO: f64 = 4.0;
/// Arrivals exceed what the pods serve from this ratio on.
const OVERLOAD: f64 = 1.2;
/// A backlog shrinks if it loses this share of what the pods serve.
const SHRINKS: f64 = 0.1;
/// A backlog is level within this share of its size. Random arrivals leave none this constant.
const LEVEL: f64 = 0.05;
/// The same while pods become ready, when any backlog levels off at its peak.
const LEVEL_UNSETTLED: f64 = 0.01;

/// A backlog at the time of an evaluation.
pub(super) struct Queue<'a> {
    pub(super) state: &'a Backlog,
    pub(super) current: Current,
    pub(super) seconds: &'a Seconds<'a>,
    pub(super) inputs: &'a ScaleInputs,
    pub(super) now: Moment,
}

impl Queue<'_> {
    /// The first case that applies.
    pub(super) fn case(&self) -> Case {
        let is_measured = self.state.estimate.duration().is_some();
        if self.is_near_wait_limit() {
            Case::WaitLimit
        } else if self.state.estimate.contradicted_for().is_some() {
            Case::Contradicted
        } else if let Some(case) = self.level_case() {
            case
        } else if self.state.earlier_peak.is_some() && self.is_burst() {
            Case::Recurring
        } else if self.inputs.ready == 0 && self.current.has_paused {
            Case::Batch
        } else if !is_measured {
            Case::Unmeasured
        } else if self.is_start_overdue() {
            Case::SlowStart
        } else if self.inputs.ready == 0 {
            Case::Waking
        } else {
            Case::Work
        }
    }

    /// The part of Knative's count that a case orders even if the sum is less.
    pub(super) fn fallback(&self, case: Case) -> f64 {
        let full = self.seconds.full_count(self.second());
        let estimate = &self.state.estimate;
        let bound = match case {
            Case::WaitLimit | Case::ClosedLoop => full,
            Case::Recurring => {
                let burst = GROWTH * self.state.earlier_peak.unwrap_or(0.0);
                self.seconds.pods(burst, burst)
            }
            Case::Contradicted => {
                let steps = 1.0 + (estimate.contradicted_for().unwrap_or(0.0) / STEP_SECONDS).floor();
                f64::from(self.inputs.ready).max(MODEST) * GROWTH.powf(steps)
            }
            Case::Level => MODEST.max(GROWTH * f64::from(self.inputs.ready)),
            Case::Batch => estimate.duration().map_or(full, |duration| {
                let pessimistic = (BATCH_MARGIN * duration).max(estimate.longest.unwrap_or(duration));
                self.sum(pessimistic).pods.max(MODEST)
            }),
            Case::Unmeasured | Case::SlowStart => return self.guess(),
            Case::Waking => {
                let jobs = estimate.long_duration().map_or(0.0, |longest| self.sum(longest).pods.min(GUESS_MAX));
                if self.seconds.spec.container_concurrency == 0 { jobs } else { jobs.max(FEW) }
            }
            Case::Work | Case::Drained | Case::OneRequest => 0.0,
        };
        full.min(bound)
    }

    /// The pods that serve the arrivals and drain the queue, if a request takes `duration` seconds.
    pub(super) fn sum(&self, duration: f64) -> Sum {
        let slots = self.seconds.slots(self.inputs.ready);
        let queue = self.seconds.in_flight(self.second()) - slots;
        let served = slots / duration;
        let rate = self.rate(queue, served);
        // An error in the rate is multiplied by the time, so the growth errs low.
        let growth = rate.mean - rate.error - served;
        let ahead = self.until_next_pod();
        let waiting = (queue + growth * if growth < 0.0 { ahead.min(CREDIT_MAX) } else { ahead }).max(0.0);
        let drain = drain_time(self.start().max(self.age() + ahead));
        // Requests that run keep their slots as long as those that wait need theirs.
        let draining = if waiting > 0.0 { slots_to_drain(waiting + slots, duration, drain) } else { 0.0 };
        let serving = rate.mean * duration;
        let pods = (self.seconds.pods(serving, rate.mean) * HEADROOM).max((serving + draining) / self.seconds.slots(1));
        Sum { rate: rate.mean, duration, queue: queue.max(0.0), waiting, drain, draining, pods }
    }

    /// If the ready pods can clear the queue before another could start, a burst must last to count as a rate.
    /// That costs little time only while burst reports cause evaluations.
    fn rate(&self, queue: f64, served: f64) -> Rate {
        let rate = self.seconds.rate(self.current.first, self.second());
        let [fewest, ..] = self.seconds.last_three(self.second());
        let lasting = rate.mean.min(fewest);
        let is_brief = self.inputs.starting == 0 && queue <= (served - lasting) * self.start().min(CREDIT_MAX);
        let is_reported = self.state.burst_reported.is_some_and(|second| self.second() - second <= 1);
        if is_brief && is_reported { Rate { mean: lasting, ..rate } } else { rate }
    }

    /// The pods for requests of an unknown duration.
    fn guess(&self) -> f64 {
        let rate = self.seconds.rate(self.current.first, self.second());
        let pods = |rate: f64| self.seconds.pods(rate * DURATION_GUESS, rate).ceil();
        if self.seconds.spec.container_concurrency == 0 {
            return pods(self.current.peak).min(MODEST);
        }
        // A few pods cost little, so they allow for slower requests and a long queue.
        let generous = FEW * pods(TOLERANCE * (rate.mean - rate.error)).max(1.0);
        let modest = generous.max(pods(self.current.peak)).min(MODEST);
        // The longer a start takes, the more a second one would cost.
        let growing = self.sum(DURATION_GUESS).pods.min(GUESS_PER_SECOND * self.age());
        let covers_arrivals = self.age() >= 2.0 && self.inputs.ready == 0 && pods(rate.mean) <= GUESS_MAX;
        modest.max(growing).max(if covers_arrivals { pods(rate.mean) } else { 0.0 })
    }

    /// Whether the first pod takes much longer to start than is known.
    fn is_start_overdue(&self) -> bool {
        let is_overdue = |start: f64| self.starting_for() > TOLERANCE * start.max(START_GUESS);
        self.inputs.ready == 0 && self.state.start.is_some_and(is_overdue)
    }

    /// Whether arrivals are far below their peak in one of the last seconds.
    fn is_burst(&self) -> bool {
        let [fewest, ..] = self.seconds.last_three(self.second());
        fewest * BURST_RATIO < self.current.peak
    }

    /// Whether requests would time out if the next pod proved the estimate wrong, and more had to start.
    fn is_near_wait_limit(&self) -> bool {
        let spec = self.seconds.spec;
        let next_pod = self.age() + self.until_next_pod();
        let takes_all = spec.container_concurrency == 0;
        !takes_all && spec.wait_limit.is_some_and(|limit| next_pod + CORRECTION + self.start() > limit.as_secs_f64())
    }

    /// The case of a backlog that ready pods do not shrink, although they keep up with its arrivals.
    fn level_case(&self) -> Option<Case> {
        let seconds = self.seconds;
        let second = self.second();
        let slots = seconds.slots(self.inputs.ready);
        let in_flight = seconds.reported(second);
        let duration = self.state.estimate.duration();
        let served = slots / duration.unwrap_or(DURATION_GUESS);
        let span = duration.map_or(2, |duration| (duration.ceil() as i64).clamp(1, BACK_MAX));
        let shrinks = seconds.in_flight(second - span) - in_flight > SHRINKS * (served * span as f64).min(in_flight);
        if self.inputs.ready == 0 || shrinks || in_flight <= slots {
            return None;
        }
        let (_, ready_since) = self.state.ready;
        let is_settled = second - span >= self.current.first && second - span - 1 > ready_since;
        let expects_pods = self.inputs.starting > 0 && ready_since >= self.current.first;
        if seconds.spec.container_concurrency == 0 && is_settled && !expects_pods {
            // Nothing waits for these pods, so what does not drain is their load.
            return Some(Case::ClosedLoop);
        }
        let arrived = seconds.arrived(second).max(seconds.arrived(second - 1));
        if duration.map_or(self.inputs.starting > 0, |_| arrived > served * OVERLOAD) {
            return None;
        }
        if self.current.has_paused && arrived >= served / 2.0 {
            // Arrivals stopped without pods and resumed with the responses.
            return Some(Case::ClosedLoop);
        }
        let margin = in_flight * if is_settled { LEVEL } else { LEVEL_UNSETTLED };
        let is_level = [1, 2].iter().all(|back| (seconds.reported(second - back) - in_flight).abs() <= margin);
        // Without the pods' reports, no check notices longer requests.
        (is_level || is_settled && !self.state.pods_report).then_some(Case::Level)
    }

    fn second(&self) -> i64 {
        self.now.unix_seconds()
    }

    /// The seconds since the backlog began.
    fn age(&self) -> f64 {
        (self.second() - self.current.first) as f64
    }

    /// The seconds for which the oldest starting pod has been starting.
    fn starting_for(&self) -> f64 {
        self.state.starting_since.map_or(0.0, |since| self.now.since(since).as_secs_f64())
    }

    /// The seconds that a start takes.
    fn start(&self) -> f64 {
        self.state.start.unwrap_or(START_GUESS).max(self.starting_for())
    }

    fn until_next_pod(&self) -> f64 {
        self.start() - self.starting_for()
    }
}

/// How much of a case's [fallback](Queue::fallback) stays for a stable window after the backlog.
pub(super) fn kept(case: Case, fallback: f64) -> f64 {
    match case {
        Case::Recurring | Case::Level | Case::ClosedLoop => fallback,
        // Most of these pods only drain the queue, but long requests may go on to fill some.
        Case::Contradicted | Case::WaitLimit => fallback.min(MODEST),
        Case::Batch => fallback.min(FEW),
        Case::Work | Case::Waking | Case::Unmeasured | Case::SlowStart | Case::Drained | Case::OneRequest => 0.0,
    }
}

/// The seconds in which to drain a backlog that builds up for that many.
pub(super) fn drain_time(build_up: f64) -> f64 {
    (DRAIN * build_up).max(DRAIN_MIN)
}

/// A request that outlasts the time to drain needs a slot of its own.
pub(super) fn slots_to_drain(requests: f64, duration: f64, drain: f64) -> f64 {
    requests * (duration / drain).min(1.0)
}
