//! Detects a burst: more requests in flight than the existing pods can take.
//!
//! A burst is reported before the next tick, so that a burst from zero starts all the pods that it needs at once.
//! Only one task reports at a time, and only if the load exceeds the load of the previous report.

use model::moment::Moment;
use model::revision::Metric;
use model::service::ServiceSpec;
use parking_lot::Mutex;
use policy::scaling::scale::{BURST_DURATION_MIN, burst_threshold};
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Debug, Default)]
pub(crate) struct Burst {
    /// Whether the last arrival exceeded the capacity. It is outside the lock, which other arrivals do not take.
    is_above: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The number of requests in flight at the last report.
    reported_in_flight: u32,
    /// Whether a task is reporting the burst.
    is_reporting: bool,
    /// When `is_above` last became true.
    above_since: Option<Moment>,
}

impl Burst {
    /// Claims the report of a burst, and returns whether the caller must send that report now. If so, the caller must
    /// call [`Burst::finish`] afterwards.
    pub(crate) fn begins(&self, in_flight: u32, capacity: Capacity, now: Moment) -> bool {
        if f64::from(in_flight) <= capacity.concurrency {
            self.is_above.store(false, Ordering::Relaxed);
            return false;
        }
        let mut state = self.state.lock();
        if !self.is_above.swap(true, Ordering::Relaxed) {
            state.above_since = Some(now);
        }
        let is_brief = state.above_since.is_some_and(|since| now.since(since) < BURST_DURATION_MIN);
        if is_brief && capacity.has_ready_pod {
            return false;
        }
        if state.is_reporting || in_flight <= state.reported_in_flight {
            return false;
        }
        state.is_reporting = true;
        true
    }

    /// Records that an early report has covered `in_flight` requests.
    pub(crate) fn note_early_report(&self, in_flight: u32) {
        self.state.lock().reported_in_flight = in_flight;
    }

    /// Ends the current report, so that the next burst can be reported.
    pub(crate) fn finish(&self) {
        self.state.lock().is_reporting = false;
    }

    /// Records the load at a regular report. Once the load has fallen, a lower peak counts as a new burst.
    pub(crate) fn note_tick(&self, in_flight: u32) {
        let mut state = self.state.lock();
        state.reported_in_flight = state.reported_in_flight.min(in_flight);
    }
}

/// The load that the existing pods can take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity {
    /// The number of concurrent requests. It is infinite if a burst would start no more pods.
    concurrency: f64,
    has_ready_pod: bool,
}

impl Capacity {
    /// Returns the capacity of `pods` pods, of which `ready` are ready and the others are starting.
    pub(crate) fn new(pods: u32, ready: u32, spec: &ServiceSpec) -> Capacity {
        let max_pods = u32::try_from(spec.bounds.max_scale).unwrap_or(0);
        // A maximum of 0 is unlimited.
        let can_grow = max_pods == 0 || pods < max_pods;
        let has_ready_pod = ready > 0;
        if spec.scale.metric != Metric::Concurrency || !can_grow {
            return Capacity { concurrency: f64::INFINITY, has_ready_pod };
        }
        Capacity { concurrency: burst_threshold(&spec.scale, pods, ready), has_ready_pod }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::revision::ScaleSpec;

    fn at(millis: i64) -> Moment {
        Moment::from_unix_millis(millis)
    }

    fn spec(target: f64, max_scale: i32) -> ServiceSpec {
        let mut spec = ServiceSpec { container_concurrency: 1, ..ServiceSpec::named("svc") };
        spec.scale.target = target;
        spec.bounds.max_scale = max_scale;
        spec
    }

    #[test]
    fn a_burst_is_reported_when_it_exceeds_capacity_and_pods_can_be_added() {
        let one_each = spec(0.7, 3);
        let begins_by = |in_flight, pods, spec: &ServiceSpec| {
            Burst::default().begins(in_flight, Capacity::new(pods, 0, spec), at(0))
        };
        let begins = |in_flight, pods| begins_by(in_flight, pods, &one_each);
        assert!(!begins(1, 0) && begins(2, 1) && begins(9, 2) && !begins(2, 2));
        assert!(!begins(9, 3), "no more may be made");
        assert!(begins_by(9, 3, &spec(1.0, 0)), "there is no bound");
        let rps = ServiceSpec { scale: ScaleSpec { metric: Metric::Rps, ..one_each.scale }, ..one_each.clone() };
        assert!(!begins_by(9, 1, &rps));
    }

    #[test]
    fn a_peak_at_ready_pods_is_a_burst_only_after_half_a_second_above_the_panic_threshold() {
        assert!(Burst::default().begins(29, Capacity::new(4, 0, &spec(7.0, 0)), at(0)));
        let burst = Burst::default();
        let capacity = Capacity::new(4, 4, &spec(7.0, 0));
        for (millis, in_flight) in [(0, 57), (499, 90), (600, 56), (1200, 56), (1300, 57), (1799, 57)] {
            assert!(!burst.begins(in_flight, capacity, at(millis)), "{millis}");
        }
        assert!(burst.begins(57, capacity, at(1800)));
    }

    #[test]
    fn a_burst_is_reported_once_per_new_peak() {
        let burst = Burst::default();
        let capacity = Capacity::new(1, 0, &spec(1.0, 0));
        assert!(burst.begins(5, capacity, at(0)) && !burst.begins(6, capacity, at(0)), "one task at a time");
        burst.note_early_report(6);
        burst.finish();
        assert!(!burst.begins(6, capacity, at(0)) && burst.begins(7, capacity, at(0)));
        burst.finish();
        burst.note_tick(2);
        assert!(burst.begins(5, capacity, at(0)), "it was lower in between");
    }
}
