//! Follows a revision's load second by second, to find when a backlog begins and ends.
//!
//! It also records the pods that each second needed. Those pods stay for a while after the backlog has drained.

use super::seconds::{BURST_SECONDS, LOOKBACK_MAX, Seconds, slots_per_pod};
use super::sum::{HEADROOM, drain_time, slots_to_drain};
use super::{Backlog, Current, ReadyPods, round_up};
use model::moment::Moment;

/// Requests still count as one batch if their number grows by at most this factor after [`BURST_SECONDS`].
const BATCH_GROWTH_MAX: f64 = 1.1;

impl Backlog {
    /// Updates the current backlog, the needed pods and the estimate from the seconds since the last evaluation. The
    /// current second is incomplete, so it updates only the backlog.
    pub(super) fn catch_up(&mut self, seconds: &Seconds<'_>, ready: u32, now: Moment) {
        let second = now.unix_seconds();
        let from = self.evaluated.unwrap_or(second).clamp(second - LOOKBACK_MAX, second);
        let ready_before = self.ready.pods;
        // Pods that became ready since the last evaluation did not serve the seconds in between. At the first
        // evaluation after a restart, the ready pods have been serving all along.
        let serving = if self.evaluated.is_some() { ready_before.min(ready) } else { ready };
        let slots = seconds.slots(serving);

        for past_second in from..second {
            self.update_current(seconds, past_second, slots);
            self.record_needed_pods(seconds, past_second);
        }
        if second > from {
            self.estimate.update((second - from) as f64, seconds.slots(ready));
        }
        if ready != ready_before {
            self.ready = ReadyPods { pods: ready, changed_at: second };
        }
        self.evaluated = Some(second);
        self.needed.release(now);
        self.recent.release(now);

        self.update_current(seconds, second, slots);
        self.estimate.set_backlog(self.current.is_some());
        if let Some(current) = &mut self.current
            && ready == 0
        {
            current.has_paused = have_arrivals_paused(current, seconds, second);
        }
    }

    /// Begins, continues or ends the current backlog, depending on the load in `second`.
    fn update_current(&mut self, seconds: &Seconds<'_>, second: i64, slots: f64) {
        // A backlog ends only when the load of the second before also fitted into the slots.
        let continues = self.current.is_some() && seconds.in_flight(second - 1) > slots;
        let fits_into_slots = seconds.in_flight(second) <= slots;
        if fits_into_slots && !continues {
            if let Some(ended) = self.current.take() {
                self.earlier_peak = Some(ended.peak.max(self.earlier_peak.unwrap_or(0.0)));
            }
            return;
        }
        if !self.had_backlog(seconds.spec, second) {
            self.earlier_peak = None;
        }
        if self.current.is_none() {
            self.began_at_zero = slots == 0.0;
        }
        let current = self.current.get_or_insert(Current { first: second, peak: 0.0, has_paused: false });
        current.peak = current.peak.max(seconds.arrivals(second));
        self.last = Some(second);
    }

    /// Records the pods that a past second needed. If the pods send no reports, a second without a backlog also feeds
    /// the estimate.
    fn record_needed_pods(&mut self, seconds: &Seconds<'_>, second: i64) {
        let at = Moment::from_unix_millis(second.saturating_mul(1000));
        let has_ever_had_backlog = self.last.is_some();
        if let Some(current) = self.current {
            let pods = self.pods_to_keep(current, seconds, second);
            self.needed.record(at, round_up(pods));
            self.recent.record(at, 0);
        } else if seconds.in_flight(second) > 0.0 || has_ever_had_backlog {
            let concurrency = seconds.concurrency(second);
            let arrivals = seconds.arrivals(second);
            let pods = round_up(seconds.pods_for(concurrency, arrivals));
            self.needed.record(at, pods);
            self.recent.record(at, pods);
            if !self.pods_report {
                self.estimate.record(concurrency, arrivals);
            }
        }
    }

    /// Returns the pods that are still useful after the current backlog has drained.
    fn pods_to_keep(&self, current: Current, seconds: &Seconds<'_>, second: i64) -> f64 {
        let rate = seconds.arrival_rate(current.first, second).mean;
        let duration = self.estimate.duration().unwrap_or(0.0);
        let concurrency = seconds.in_flight(second).min(rate * duration);
        let for_arrivals = seconds.pods_for(concurrency, rate) * HEADROOM;
        // If the burst comes back, its requests should wait much less than a pod takes to start.
        let drain = drain_time(self.start.unwrap_or(0.0));
        let for_burst = slots_to_drain(current.peak, duration, drain) / slots_per_pod(seconds.spec);
        for_arrivals.max(for_burst)
    }
}

/// Whether the backlog's requests came as one batch, and no more are arriving.
fn have_arrivals_paused(current: &Current, seconds: &Seconds<'_>, second: i64) -> bool {
    // Reported arrivals can be fractional, and less than half a request counts as none.
    let has_arrivals = seconds.recent_arrivals(second) >= 0.5;
    // A slow trickle of requests also has seconds without arrivals, but its queue keeps growing.
    let first_batch = seconds.in_flight(second.min(current.first + BURST_SECONDS));
    let came_at_once = seconds.in_flight(second) <= first_batch * BATCH_GROWTH_MAX;
    !has_arrivals && (came_at_once || current.has_paused)
}
