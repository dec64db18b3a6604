//! Computes a backlog's fallback: the pods that its [`Case`] orders even if the sum asks for fewer.
//!
//! The fallback guards against a wrong estimate of the request duration. In most cases it is Knative's count, up to a
//! cap that depends on the case.

use super::Case;
use super::estimate::DURATION_GUESS;
use super::queue::Queue;
use super::seconds::BURST_SECONDS;
use model::profile::TOLERANCE;

/// The pods that even a small backlog may get, in case the estimate is wrong.
const FEW_PODS: f64 = 4.0;
/// A pod count that is cheap enough to order or keep on little evidence.
pub(super) const MODEST_PODS: f64 = 10.0;
/// The most pods to order for each second of waiting, if the request duration is unknown.
const GUESS_PODS_PER_SECOND: f64 = 4.0;
/// The most pods to order at once for requests whose duration is a guess.
const GUESS_PODS_MAX: f64 = 16.0;
/// One step towards Knative's count multiplies the pods by at most this much.
const STEP_FACTOR: f64 = 4.0;
/// The time between two steps towards Knative's count.
const STEP_SECONDS: f64 = 2.0;
/// A batch is sized for requests that take this many times the estimate.
const BATCH_MARGIN: f64 = 10.0;

impl Queue<'_> {
    /// Returns the pods that `case` orders even if the sum asks for fewer.
    pub(super) fn fallback(&self, case: Case) -> f64 {
        let knative_count = self.seconds.knative_count(self.second());
        let ready = f64::from(self.inputs.ready);
        let cap = match case {
            Case::WaitLimit => knative_count,
            Case::Recurring => {
                // A burst's requests arrive together, so their number is both a concurrency and a rate.
                let burst = STEP_FACTOR * self.backlog.earlier_peak.unwrap_or(0.0);
                self.seconds.pods_for(burst, burst)
            }
            Case::Contradicted => {
                let contradicted_for = self.backlog.estimate.contradicted_for().unwrap_or(0.0);
                let steps = 1.0 + (contradicted_for / STEP_SECONDS).floor();
                ready.max(MODEST_PODS) * STEP_FACTOR.powf(steps)
            }
            Case::Level => MODEST_PODS.max(STEP_FACTOR * ready),
            Case::Batch => self.batch_cap().unwrap_or(knative_count),
            Case::Unmeasured => return self.guess(),
            Case::SlowStart => return self.guess().min(MODEST_PODS),
            Case::Waking => self.waking_cap(),
            Case::Work | Case::Drained | Case::OneRequest => 0.0,
        };
        knative_count.min(cap)
    }

    /// Returns the pods that a batch would need if its requests were much slower than usual, or `None` without an
    /// estimate.
    fn batch_cap(&self) -> Option<f64> {
        let estimate = &self.backlog.estimate;
        let duration = estimate.duration()?;
        let pessimistic = (BATCH_MARGIN * duration).max(estimate.longest.unwrap_or(duration));
        Some(self.sum(pessimistic).pods.max(MODEST_PODS))
    }

    /// Returns the pods that a waking service gets in case its requests are as slow as they have been before.
    fn waking_cap(&self) -> f64 {
        let for_slow_requests = match self.backlog.estimate.long_duration() {
            Some(longest) => self.sum(longest).pods.min(GUESS_PODS_MAX),
            None => 0.0,
        };
        if self.has_concurrency_limit() { for_slow_requests.max(FEW_PODS) } else { for_slow_requests }
    }

    /// Returns the pods for requests of an unknown duration. With a concurrency limit, the highest of three guesses
    /// wins.
    fn guess(&self) -> f64 {
        let for_peak = self.guess_for_rate(self.current.peak);
        if !self.has_concurrency_limit() {
            return for_peak.min(MODEST_PODS);
        }
        let rate = self.seconds.arrival_rate(self.current.first, self.second());

        // A few pods cost little, so the first guess allows for slower requests and a long queue.
        let low_rate = rate.mean - rate.error;
        let for_slower_requests = self.guess_for_rate(TOLERANCE * low_rate).max(1.0);
        let generous = FEW_PODS * for_slower_requests;
        let first_guess = generous.max(for_peak).min(MODEST_PODS);

        // The guess grows with the wait, because a slow start makes a second round of pods more costly.
        let for_wait = self.sum(DURATION_GUESS).pods.min(GUESS_PODS_PER_SECOND * self.age());

        // A waking service gets the pods for all its arrivals once their rate is known, unless they are too many pods.
        let is_waking = self.inputs.ready == 0;
        let is_rate_known = self.age() >= BURST_SECONDS as f64;
        let for_rate = self.guess_for_rate(rate.mean);
        let covers_arrivals = is_waking && is_rate_known && for_rate <= GUESS_PODS_MAX;
        let for_arrivals = if covers_arrivals { for_rate } else { 0.0 };

        first_guess.max(for_wait).max(for_arrivals)
    }

    /// Returns the pods for `rate` requests per second, if each takes [`DURATION_GUESS`].
    fn guess_for_rate(&self, rate: f64) -> f64 {
        self.seconds.pods_for(rate * DURATION_GUESS, rate).ceil()
    }
}

/// Returns how many pods of the `fallback` stay for a stable window after the backlog.
pub(super) fn kept_after_backlog(case: Case, fallback: f64) -> f64 {
    match case {
        Case::Recurring | Case::Level => fallback,
        // Most of these pods only drain the queue, but long requests may keep some of them busy afterwards.
        Case::Contradicted | Case::WaitLimit => fallback.min(MODEST_PODS),
        Case::Batch => fallback.min(FEW_PODS),
        Case::Work | Case::Waking | Case::Unmeasured | Case::SlowStart | Case::Drained | Case::OneRequest => 0.0,
    }
}
