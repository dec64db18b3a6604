//! Detects load beyond the existing pods' capacity. Reporting it before the next tick lets a burst from
//! zero start all the pods it needs at once.

use model::revision::Metric;
use model::service::ServiceSpec;
use parking_lot::Mutex;
use policy::scaling::scale::burst_threshold;

#[derive(Debug, Default)]
pub(crate) struct Burst(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Requests in flight at the last report.
    level: u32,
    /// A task is reporting the burst.
    pending: bool,
}

impl Burst {
    /// Whether the caller should report a burst now, and then call [`Burst::finish`].
    pub(crate) fn begins(&self, in_flight: u32, capacity: Capacity) -> bool {
        if f64::from(in_flight) <= capacity.0 {
            return false;
        }
        let mut state = self.0.lock();
        let begins = !state.pending && in_flight > state.level;
        state.pending |= begins;
        begins
    }

    pub(crate) fn announced(&self, in_flight: u32) {
        self.0.lock().level = in_flight;
    }

    pub(crate) fn finish(&self) {
        self.0.lock().pending = false;
    }

    /// A regular report has covered this many requests.
    pub(crate) fn reported(&self, in_flight: u32) {
        let mut state = self.0.lock();
        state.level = state.level.min(in_flight);
    }
}

/// The concurrency that the existing pods can take; infinite where no more pods would start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity(f64);

impl Capacity {
    /// `pods` counts the starting and the ready ones.
    pub(crate) fn new(pods: u32, ready: u32, spec: &ServiceSpec) -> Capacity {
        let bound = u32::try_from(spec.bounds.max_scale).unwrap_or(0);
        let can_grow = bound == 0 || pods < bound;
        if spec.scale.metric != Metric::Concurrency || !can_grow {
            return Capacity(f64::INFINITY);
        }
        Capacity(burst_threshold(&spec.scale, pods, ready))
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
        burst.announced(6);
        burst.finish();
        assert!(!burst.begins(6, capacity) && burst.begins(7, capacity));
        burst.finish();
        burst.reported(2);
        assert!(burst.begins(5, capacity), "it was lower in between");
    }
}
