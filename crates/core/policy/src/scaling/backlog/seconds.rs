//! Reads a revision's load second by second. An argument named `second` is a Unix second.
//!
//! An activator reports a burst at once instead of at the end of the second. Such a *burst report* moves load from the
//! next second into the current one. Requests in flight are therefore read as the larger of two seconds, and the
//! arrival rate as the median of three.

use crate::load::collect::Collection;
use model::moment::Moment;
use model::revision::Metric;
use model::service::ServiceSpec;

/// The most seconds to look back, and to catch up after a gap between evaluations.
pub(super) const LOOKBACK_MAX: i64 = 60;
/// Arrivals in this many seconds at the beginning of a backlog count as a burst rather than a rate.
pub(super) const BURST_SECONDS: i64 = 2;
/// The arrivals that a reliable sample of the rate needs.
const SAMPLE_ARRIVALS: f64 = 60.0;
/// The seconds that a reliable sample of the rate needs.
const SAMPLE_SECONDS: f64 = 4.0;
/// A sample of fewer seconds than this gives no mean rate.
const SAMPLE_SECONDS_MIN: f64 = 2.0;
/// The factor by which the median of three seconds may exceed the mean rate.
const RISE_MAX: f64 = 1.2;

/// A view of the samples in a revision's stable window.
pub(super) struct Seconds<'a> {
    pub(super) load: &'a Collection,
    pub(super) spec: &'a ServiceSpec,
}

/// An estimate of the arrivals per second.
#[derive(Clone, Copy)]
pub(super) struct Rate {
    pub(super) mean: f64,
    /// The standard error of `mean`.
    pub(super) error: f64,
}

impl Seconds<'_> {
    fn sample(&self, metric: Metric, second: i64) -> Option<f64> {
        let (stable, _) = self.load.windows_of(metric);
        stable.second(second)
    }

    /// Returns the requests that arrived in `second`.
    pub(super) fn arrivals(&self, second: i64) -> f64 {
        self.sample(Metric::Rps, second).unwrap_or(0.0).max(0.0)
    }

    /// Returns the larger of the arrivals in `second` and in the second before.
    pub(super) fn recent_arrivals(&self, second: i64) -> f64 {
        self.arrivals(second).max(self.arrivals(second - 1))
    }

    /// Returns the concurrency that was reported for `second`.
    pub(super) fn concurrency(&self, second: i64) -> f64 {
        self.sample(Metric::Concurrency, second).unwrap_or(0.0).max(0.0)
    }

    /// Returns the larger of the concurrency in `second` and in the second before.
    pub(super) fn in_flight(&self, second: i64) -> f64 {
        self.concurrency(second).max(self.concurrency(second - 1))
    }

    /// Returns the arrivals of `second` and of the two seconds before it, the fewest first.
    pub(super) fn sorted_arrivals(&self, second: i64) -> [f64; 3] {
        let mut arrivals = [0, 1, 2].map(|back| self.arrivals(second - back));
        arrivals.sort_by(f64::total_cmp);
        arrivals
    }

    /// Estimates the arrival rate of a backlog that began in `first_second`. The burst at its beginning is left out.
    pub(super) fn arrival_rate(&self, first_second: i64, second: i64) -> Rate {
        // The sample grows backwards in time until it is reliable or a second is missing.
        let from = (first_second + BURST_SECONDS).max(second - LOOKBACK_MAX);
        let mut arrivals = 0.0;
        let mut span = 0.0;
        for earlier in (from..second).rev() {
            if self.sample(Metric::Rps, earlier).is_none() {
                break;
            }
            arrivals += self.arrivals(earlier);
            span += 1.0;
            if arrivals >= SAMPLE_ARRIVALS && span >= SAMPLE_SECONDS {
                break;
            }
        }

        let [_, median, _] = self.sorted_arrivals(second);
        let is_high_rate = span <= SAMPLE_SECONDS && arrivals >= SAMPLE_ARRIVALS;
        // For random arrivals, the standard error of a count is its square root.
        if span < SAMPLE_SECONDS_MIN {
            Rate { mean: median, error: median.sqrt() }
        } else if is_high_rate {
            // At a high rate the median is used, because it follows a rise sooner than the mean. It is capped, because
            // burst reports in every other second would double it.
            Rate { mean: median.min(arrivals / span * RISE_MAX), error: median.sqrt() }
        } else {
            Rate { mean: arrivals / span, error: arrivals.sqrt() / span }
        }
    }

    /// Whether the stable window holds load, but only that of a single request.
    pub(super) fn has_one_request(&self, now: Moment) -> bool {
        let second = now.unix_seconds();
        let (stable, _) = self.load.windows_of(Metric::Concurrency);
        let has_load = stable.average(now) > 0.0;
        // The values are rounded, because overlapping reports can count one request as slightly more than one.
        has_load && self.in_flight(second).round() <= 1.0 && self.total_arrivals(second).round() <= 1.0
    }

    /// Returns the arrivals in `second` and in the [`LOOKBACK_MAX`] seconds before it.
    fn total_arrivals(&self, second: i64) -> f64 {
        (second - LOOKBACK_MAX..=second).map(|earlier| self.arrivals(earlier)).sum()
    }

    /// Returns the slots that `pods` pods have together.
    pub(super) fn slots(&self, pods: u32) -> f64 {
        f64::from(pods) * slots_per_pod(self.spec)
    }

    /// Returns the pods that carry a load at their target. The revision's metric selects the argument that counts.
    pub(super) fn pods_for(&self, concurrency: f64, rate: f64) -> f64 {
        let load = if self.spec.scale.metric == Metric::Rps { rate } else { concurrency };
        load / self.spec.scale.target
    }

    /// Returns Knative's count for `second` alone, in which waiting requests count in full.
    pub(super) fn knative_count(&self, second: i64) -> f64 {
        self.pods_for(self.in_flight(second), self.arrivals(second))
    }
}

/// Returns a pod's concurrency limit or, without a limit, its nominal capacity. No request waits for a ready pod that
/// has no limit, but load beyond the pod's capacity still counts as a backlog.
pub(super) fn slots_per_pod(spec: &ServiceSpec) -> f64 {
    match (spec.container_concurrency, spec.scale.metric) {
        (0, Metric::Concurrency) => spec.scale.total,
        // `total` is a rate here, so Knative's default concurrency for a pod without a limit stands in.
        (0, Metric::Rps) => Metric::Concurrency.default_total(0),
        (limit, _) => limit.into(),
    }
}
