//! Detects a burst: more requests in flight than the existing pods can take.
//!
//! A burst is reported before the next tick, so that a burst from zero starts all the pods that it needs at once.
//! Only one task reports at a time, and only if the load exceeds the load of the previous report.

use model::revision::Metric;
use model::service::ServiceSpec;
use parking_lot::Mutex;
use policy::scaling::scale::burst_threshold;

#[derive(Debug, Default)]
pub(crate) struct Burst {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The number of requests in flight at the last report.
    reported_in_flight: u32,
    /// Whether a task is reporting the burst.
    is_reporting: bool,
}

impl Burst {
    /// Claims the report of a burst, and returns whether the caller must send that report now. If so, the caller must
    /// call [`Burst::finish`] afterwards.
    pub(crate) fn begins(&self, in_flight: u32, capacity: Capacity) -> bool {
        if f64::from(in_flight) <= capacity.concurrency {
            return false;
        }
        let mut state = self.state.lock();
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
}

impl Capacity {
    /// Returns the capacity of `pods` pods, of which `ready` are ready and the others are starting.
    pub(crate) fn new(pods: u32, ready: u32, spec: &ServiceSpec) -> Capacity {
        let max_pods = u32::try_from(spec.bounds.max_scale).unwrap_or(0);
        // A maximum of 0 is unlimited.
        let can_grow = max_pods == 0 || pods < max_pods;
        if spec.scale.metric != Metric::Concurrency || !can_grow {
            return Capacity { concurrency: f64::INFINITY };
        }
        Capacity { concurrency: burst_threshold(&spec.scale, pods, ready) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::revision::ScaleSpec;

    fn spec(target: f64, max_scale: i32) -> ServiceSpec {
        let mut spec = ServiceSpec { container_concurrency: 1, ..ServiceSpec::named("svc") };
        spec.scale.target = target;
        spec.bounds.max_scale = max_scale;
        spec
    }

    #[test]
    fn a_burst_is_reported_when_it_exceeds_capacity_and_pods_can_be_added() {
        let one_each = spec(0.7, 3);
        let begins_by =
            |in_flight, pods, spec: &ServiceSpec| Burst::default().begins(in_flight, Capacity::new(pods, 0, spec));
        let begins = |in_flight, pods| begins_by(in_flight, pods, &one_each);
        assert!(!begins(1, 0) && begins(2, 1) && begins(9, 2) && !begins(2, 2));
        assert!(!begins(9, 3), "no more may be made");
        assert!(begins_by(9, 3, &spec(1.0, 0)), "there is no bound");
        let rps = ServiceSpec { scale: ScaleSpec { metric: Metric::Rps, ..one_each.scale }, ..one_each.clone() };
        assert!(!begins_by(9, 1, &rps));
    }

    #[test]
    fn a_peak_at_ready_pods_is_a_burst_only_above_the_panic_threshold() {
        let begins = |in_flight, ready| Burst::default().begins(in_flight, Capacity::new(4, ready, &spec(7.0, 0)));
        assert!(begins(29, 0) && !begins(56, 4) && begins(57, 4));
    }

    #[test]
    fn a_burst_is_reported_once_per_new_peak() {
        let burst = Burst::default();
        let capacity = Capacity::new(1, 0, &spec(1.0, 0));
        assert!(burst.begins(5, capacity) && !burst.begins(6, capacity), "one task at a time");
        burst.note_early_report(6);
        burst.finish();
        assert!(!burst.begins(6, capacity) && burst.begins(7, capacity));
        burst.finish();
        burst.note_tick(2);
        assert!(burst.begins(5, capacity), "it was lower in between");
    }
}
