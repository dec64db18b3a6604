//! A revision's identity, limits and scaling settings.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// `namespace/name` of a revision.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RevisionId {
    /// The namespace; `default` in local mode.
    pub namespace: Arc<str>,
    /// Name of the revision, equal to that of its pod autoscaler.
    pub name: Arc<str>,
}

/// Stands for "no limit" where a limit must be given: 100 years, which can be
/// added to any time without an overflow.
pub const NO_LIMIT: Duration = Duration::from_secs(100 * 365 * 86_400);

impl RevisionId {
    /// Creates an ID without validating either part.
    pub fn new(namespace: impl Into<Arc<str>>, name: impl Into<Arc<str>>) -> RevisionId {
        RevisionId { namespace: namespace.into(), name: name.into() }
    }
}

impl fmt::Display for RevisionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// Request timeouts, counted from when the request reaches a pod. Queueing in the activator is
/// excluded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// Longest time for the whole request (`timeoutSeconds`, default 300 s);
    /// [`NO_LIMIT`] = none.
    pub total: Duration,
    /// Longest time to the response head (`responseStartTimeoutSeconds`); `None` = off.
    pub response_start: Option<Duration>,
    /// Longest time without data to the client (`idleTimeoutSeconds`); `None` = off.
    pub idle: Option<Duration>,
    /// Longest life of an upgraded connection; `None` = no limit. Default: `total`.
    pub upgrade: Option<Duration>,
}

/// What load is measured in (`autoscaling.knative.dev/metric`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// Requests in progress, waiting ones included.
    Concurrency,
    /// Requests per second.
    Rps,
}

impl Metric {
    /// Returns the load that one pod can carry if no target is set. `limit` is the concurrency limit, or 0 for none.
    pub fn default_total(self, limit: u32) -> f64 {
        match (self, limit) {
            // This is Knative's `requests-per-second-target-default`.
            (Metric::Rps, _) => 200.0,
            (Metric::Concurrency, 0) => ScaleSpec::KNATIVE.total,
            (Metric::Concurrency, limit) => limit.into(),
        }
    }
}

/// Input of the scale decision, resolved from settings and annotations
/// (Knative's decider spec).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ScaleSpec {
    /// What load is measured in.
    pub metric: Metric,
    /// Load that one pod should carry: `total` times the target utilisation.
    pub target: f64,
    /// Load that one pod can carry. This, not `target`, is the setting that users call the target.
    pub total: f64,
    /// The spare capacity that the pods need before the activator leaves the request path (`target-burst-capacity`).
    /// With -1 the activator never leaves, and with 0 it is in the path only at zero pods.
    pub target_burst_capacity: f64,
    /// Load that one activator can carry (`activator-capacity`).
    pub activator_capacity: f64,
    /// Panic starts when the panic window's desired pods reach this multiple of the ready pods
    /// (`panic-threshold-percentage`, where 200 % is 2.0).
    pub panic_threshold: f64,
    /// The length of the stable window. It is also how long panic lasts after the threshold was last exceeded.
    pub stable_window: Duration,
    /// One decision asks for at most this many times the ready pods (`max-scale-up-rate`).
    pub max_scale_up_rate: f64,
    /// One decision asks for at least the ready pods divided by this (`max-scale-down-rate`).
    pub max_scale_down_rate: f64,
    /// How long a lower desired count must hold before it applies (`scale-down-delay`); zero = off.
    pub scale_down_delay: Duration,
    /// The pod count that a new revision must reach once to count as started (`initial-scale`).
    pub initial_scale: i32,
    /// The minimum of any non-zero scale (`activation-scale`); 0 or 1 = off.
    pub activation_scale: i32,
    /// False once no route leads to the revision.
    pub reachable: bool,
}

impl ScaleSpec {
    /// Knative's defaults for the concurrency metric (`config-autoscaler`).
    pub const KNATIVE: ScaleSpec = ScaleSpec {
        metric: Metric::Concurrency,
        target: 70.0,
        total: 100.0,
        target_burst_capacity: 211.0,
        activator_capacity: 100.0,
        panic_threshold: 2.0,
        stable_window: Duration::from_secs(60),
        max_scale_up_rate: 1000.0,
        max_scale_down_rate: 2.0,
        scale_down_delay: Duration::ZERO,
        initial_scale: 1,
        activation_scale: 0,
        reachable: true,
    };
}

/// How a window weighs its seconds (`metric-aggregation-algorithm`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aggregation {
    /// All seconds count the same.
    Linear,
    /// Newer seconds count more.
    WeightedExponential,
}

/// The two windows over which load is averaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowSpec {
    /// Length of the stable window (`stable-window`, 6 s to 1 h).
    pub stable: Duration,
    /// Length of the panic window: a share of the stable one, at least 1 s.
    pub panic: Duration,
    /// How seconds are weighted; fixed when the windows are created.
    pub aggregation: Aggregation,
}

impl WindowSpec {
    /// Returns the length of the panic window: `percentage` of `stable` (`panic-window-percentage`), rounded half up
    /// to whole seconds, and at least 1 s.
    pub fn panic_of(stable: Duration, percentage: f64) -> Duration {
        // `as` truncates fractions of a nanosecond and turns NaN into 0.
        let nanos = (stable.as_nanos() as f64 * percentage / 100.0) as u64;
        let seconds = Duration::from_nanos(nanos).saturating_add(Duration::from_millis(500)).as_secs();
        Duration::from_secs(seconds.max(1))
    }
}

/// Bounds on the pod count, and the scale-to-zero settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Lower bound (`min-scale`).
    pub min_scale: i32,
    /// Upper bound (`max-scale`); 0 = none.
    pub max_scale: i32,
    /// If false, a desired count of 0 becomes 1 (`enable-scale-to-zero`).
    pub scale_to_zero: bool,
    /// Longest wait for the activator to enter the path (`scale-to-zero-grace-period`; 0 s in local
    /// mode).
    pub grace: Duration,
    /// The last pod stays at least this long after traffic ended
    /// (`scale-to-zero-pod-retention-period`).
    pub retention: Duration,
    /// A start that takes longer has failed (`progress-deadline`).
    pub progress_deadline: Duration,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_panic_window_is_rounded_to_seconds() {
        let window = |seconds, share| WindowSpec::panic_of(Duration::from_secs(seconds), share).as_secs();
        assert_eq!((window(25, 10.0), window(24, 10.0), window(6, 10.0), window(60, f64::NAN)), (3, 2, 1, 1));
        assert_eq!(window(3600, 100.0), 3600);
    }
}
