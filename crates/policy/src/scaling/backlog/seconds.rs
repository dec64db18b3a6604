//! Reads a revision's load second by second.
//!
//! A burst report moves load from the next second into the current one. Requests in flight are
//! therefore read as the larger of two seconds, and the arrival rate as the median of three.

use crate::collect::Collection;
use model::moment::Moment;
use model::revision::Metric;
use model::service::ServiceSpec;

/// The most seconds to look back, and to catch up after a gap between evaluations.
pub(super) const BACK_MAX: i64 = 60;
/// The seconds at the beginning of a backlog whose arrivals are a burst rather than a rate.
pub(super) const BURST_SECONDS: i64 = 2;
/// Fewer arrivals or seconds than these say little about the rate.
const SAMPLE_ARRIVALS: f64 = 60.0;
const SAMPLE_SECONDS: f64 = 4.0;
/// How far the median of three seconds may exceed the mean rate.
const RISE_MAX: f64 = 1.2;

pub(super) struct Seconds<'a> {
    pub(super) load: &'a Collection,
    pub(super) spec: &'a ServiceSpec,
}

/// Arrivals per second.
#[derive(Clone, Copy)]
pub(super) struct Rate {
    pub(super) mean: f64,
    /// The standard error.
    pub(super) error: f64,
}

impl Seconds<'_> {
    fn get(&self, metric: Metric, second: i64) -> Option<f64> {
        self.load.windows_of(metric).0.second(second)
    }

    pub(super) fn arrived(&self, second: i64) -> f64 {
        self.get(Metric::Rps, second).unwrap_or(0.0).max(0.0)
    }

    pub(super) fn reported(&self, second: i64) -> f64 {
        self.get(Metric::Concurrency, second).unwrap_or(0.0).max(0.0)
    }

    pub(super) fn in_flight(&self, second: i64) -> f64 {
        self.reported(second).max(self.reported(second - 1))
    }

    /// The arrivals of a second and of the two before it, the fewest first.
    pub(super) fn last_three(&self, second: i64) -> [f64; 3] {
        let mut three = [0, 1, 2].map(|back| self.arrived(second - back));
        three.sort_by(f64::total_cmp);
        three
    }

    /// The arrival rate of a backlog that began in the second `first`, without a burst that began it.
    pub(super) fn rate(&self, first: i64, second: i64) -> Rate {
        let [_, median, _] = self.last_three(second);
        let from = (first + BURST_SECONDS).max(second - BACK_MAX);
        let mut arrived = 0.0;
        let mut span = 0.0;
        for second in (from..second).rev().take_while(|second| self.get(Metric::Rps, *second).is_some()) {
            arrived += self.arrived(second);
            span += 1.0;
            if arrived >= SAMPLE_ARRIVALS && span >= SAMPLE_SECONDS {
                break;
            }
        }
        if span < 2.0 {
            Rate { mean: median, error: median.sqrt() }
        } else if span <= SAMPLE_SECONDS && arrived >= SAMPLE_ARRIVALS {
            // The median follows a rise sooner, but burst reports in every other second double it.
            Rate { mean: median.min(arrived / span * RISE_MAX), error: median.sqrt() }
        } else {
            Rate { mean: arrived / span, error: arrived.sqrt() / span }
        }
    }

    /// Whether the stable window holds load, but only that of a single request.
    pub(super) fn has_one_request(&self, now: Moment) -> bool {
        let second = now.unix_seconds();
        let has_load = self.load.windows_of(Metric::Concurrency).0.average(now) > 0.0;
        let arrived = || (second - BACK_MAX..=second).map(|second| self.arrived(second)).sum::<f64>();
        // The reports of one request can overlap by a fraction of it.
        has_load && self.in_flight(second).round() <= 1.0 && arrived().round() <= 1.0
    }

    pub(super) fn slots(&self, pods: u32) -> f64 {
        f64::from(pods) * slots_per_pod(self.spec)
    }

    /// The pods that carry this load at their target.
    pub(super) fn pods(&self, in_flight: f64, rate: f64) -> f64 {
        (if self.spec.scale.metric == Metric::Rps { rate } else { in_flight }) / self.spec.scale.target
    }

    /// Knative's count for this second alone, in which waiting requests count in full.
    pub(super) fn full_count(&self, second: i64) -> f64 {
        self.pods(self.in_flight(second), self.arrived(second))
    }
}

/// Without a limit nothing waits for a ready pod, but what exceeds its capacity is a backlog all the same.
pub(super) fn slots_per_pod(spec: &ServiceSpec) -> f64 {
    match (spec.container_concurrency, spec.scale.metric) {
        (0, Metric::Concurrency) => spec.scale.total,
        (0, Metric::Rps) => Metric::Concurrency.default_total(0),
        (limit, _) => limit.into(),
    }
}
