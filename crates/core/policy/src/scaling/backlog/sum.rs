//! Computes the [`Sum`]: the pods that serve the arrivals and also drain the queue.
//!
//! The arrivals keep `rate × duration` slots busy. The queue is projected to the moment when the next pod is ready, and
//! needs further slots to drain in a share of the time that it took to build up.

use super::Sum;
use super::queue::Queue;
use super::seconds::{Rate, slots_per_pod};

/// A backlog is drained in this share of the time that it took to build up. The total wait grows by the same share.
const DRAIN_SHARE: f64 = 0.3;
/// The shortest time in which a backlog is drained, in seconds. A shorter time would start more pods together, and
/// after a quick start they would slow each other down by more than they save.
const DRAIN_SECONDS_MIN: f64 = 1.5;
/// The factor on the pods for the arrivals, because arrivals that cause a backlog may still be rising.
pub(super) const HEADROOM: f64 = 1.1;
/// The most seconds of work that the ready pods are trusted to clear before a new pod could be ready. The known start
/// time may be too long, and only starting a pod can correct it.
const TRUSTED_SECONDS_MAX: f64 = 5.0;

impl Queue<'_> {
    /// Computes the sum for requests that take `duration` seconds.
    pub(super) fn sum(&self, duration: f64) -> Sum {
        let slots = self.seconds.slots(self.inputs.ready);
        let queued = self.seconds.in_flight(self.second()) - slots;
        let throughput = slots / duration;
        let rate = self.lasting_rate(queued, throughput);

        // The projection multiplies any error in the rate by the time, so it uses a low estimate of the rate.
        let growth = rate.mean - rate.error - throughput;
        let until_next_pod = self.until_next_pod();
        let is_shrinking = growth < 0.0;
        let horizon = if is_shrinking { until_next_pod.min(TRUSTED_SECONDS_MAX) } else { until_next_pod };
        let waiting = (queued + growth * horizon).max(0.0);

        let build_up = self.start_time().max(self.age() + until_next_pod);
        let drain = drain_time(build_up);
        // The running requests count too, because they occupy a slot for as long as a waiting request will.
        let draining_slots = if waiting > 0.0 { slots_to_drain(waiting + slots, duration, drain) } else { 0.0 };

        let serving_slots = rate.mean * duration;
        let for_arrivals = self.seconds.pods_for(serving_slots, rate.mean) * HEADROOM;
        let for_arrivals_and_queue = (serving_slots + draining_slots) / slots_per_pod(self.seconds.spec);
        let pods = for_arrivals.max(for_arrivals_and_queue);
        Sum { rate: rate.mean, duration, queue: queued.max(0.0), waiting, drain, draining: draining_slots, pods }
    }

    /// Returns the arrival rate to size for. `throughput` is the requests per second that the ready pods complete.
    ///
    /// If the ready pods can clear the queue before a new pod could start, a rise in arrivals counts only once it has
    /// lasted three seconds. This applies only while activators send burst reports, which trigger extra evaluations.
    /// Without those evaluations the delay would be too long, so a rise counts at once.
    fn lasting_rate(&self, queued: f64, throughput: f64) -> Rate {
        let rate = self.seconds.arrival_rate(self.current.first, self.second());
        let [fewest, ..] = self.seconds.sorted_arrivals(self.second());
        let lasting_mean = rate.mean.min(fewest);

        let clearable = (throughput - lasting_mean) * self.start_time().min(TRUSTED_SECONDS_MAX);
        let ready_pods_suffice = self.inputs.starting == 0 && queued <= clearable;
        let has_burst_reports = self.backlog.burst_reported.is_some_and(|reported| self.second() - reported <= 1);
        if ready_pods_suffice && has_burst_reports { Rate { mean: lasting_mean, ..rate } } else { rate }
    }
}

/// Returns the seconds in which to drain a backlog that has built up for `build_up` seconds.
pub(super) fn drain_time(build_up: f64) -> f64 {
    (DRAIN_SHARE * build_up).max(DRAIN_SECONDS_MIN)
}

/// Returns the slots that serve `requests` of the given `duration` within `drain` seconds. A request needs at most one
/// slot, even if it takes longer than `drain`.
pub(super) fn slots_to_drain(requests: f64, duration: f64, drain: f64) -> f64 {
    requests * (duration / drain).min(1.0)
}
