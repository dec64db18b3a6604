//! From a spec to the values that the components work with.

use super::{GoDuration, Invalid, Metric, ScaledServiceSpec, Scaling, Signals};
use policy::duration;
use policy::revision::{self, Aggregation, Bounds, RevisionSpec, ScaleSpec, Timeouts, WindowSpec};
use routes::ServiceRules;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
const YEAR: Duration = Duration::from_secs(365 * 86_400);
const ANY: RangeInclusive<Duration> = Duration::ZERO..=YEAR;
const POSITIVE: RangeInclusive<Duration> = Duration::from_secs(1)..=YEAR;
const WINDOW: RangeInclusive<Duration> = Duration::from_secs(6)..=HOUR;

/// A parsed spec.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Settings {
    pub(crate) revision: RevisionSpec,
    pub(crate) wait: Duration,
    pub(crate) stop: Duration,
    /// `None` if there are none, or if they are invalid.
    pub(crate) rules: Option<Arc<ServiceRules>>,
    /// `None` for a service that scales on requests alone.
    pub(crate) signals: Result<Option<Arc<Signals>>, Invalid>,
    /// The first value out of range. It was clamped, so that a bad edit does
    /// not take a running service down. The schema bounds all other fields.
    pub(crate) invalid: Option<Invalid>,
}

impl Settings {
    pub(crate) fn new(spec: &ScaledServiceSpec) -> Settings {
        let (scaling, timeouts) = (&spec.scaling, &spec.timeouts);
        let mut invalid = (spec.container_concurrency < 0)
            .then(|| Invalid::new("InvalidSpec", "spec.containerConcurrency", "must not be negative"));
        let mut read = |field: &str, GoDuration(text): &GoDuration, range: RangeInclusive<Duration>| {
            let value = duration::parse(text).unwrap_or(Duration::MAX);
            if !range.contains(&value) {
                let (least, most) = (duration::text(*range.start()), duration::text(*range.end()));
                let problem = format!("`{text}` is not a duration between {least} and {most}");
                invalid.get_or_insert(Invalid::new("InvalidSpec", field, problem));
            }
            value.clamp(*range.start(), *range.end())
        };
        let unless_zero = |value: Duration| Some(value).filter(|value| !value.is_zero());
        // Windows have one bucket per second.
        let window = Duration::from_secs(read("spec.scaling.window", &scaling.window, WINDOW).as_secs());
        let delay = read("spec.scaling.scaleDownDelay", &scaling.scale_down_delay, Duration::ZERO..=HOUR);
        let upgrade = timeouts.upgrade.as_ref().unwrap_or(&timeouts.total);
        let mut revision = RevisionSpec {
            service: spec.service_name().unwrap_or(&spec.scale_target_ref.name).into(),
            configuration: spec.scale_target_ref.name.as_str().into(),
            container_concurrency: spec.container_concurrency.try_into().unwrap_or(0),
            timeouts: Timeouts {
                total: read("spec.timeouts.total", &timeouts.total, POSITIVE),
                response_start: unless_zero(read("spec.timeouts.responseStart", &timeouts.response_start, ANY)),
                idle: unless_zero(read("spec.timeouts.idle", &timeouts.idle, ANY)),
                upgrade: unless_zero(read("spec.timeouts.upgrade", upgrade, ANY)),
            },
            scale: scale(scaling, spec.container_concurrency, window, delay),
            windows: WindowSpec {
                stable: window,
                panic: WindowSpec::panic_of(window, scaling.panic_window_percentage),
                aggregation: Aggregation::Linear,
            },
            bounds: Bounds {
                min_scale: scaling.min_scale,
                max_scale: scaling.max_scale,
                scale_to_zero: true,
                grace: read("spec.scaling.grace", &scaling.grace, ANY),
                retention: read("spec.scaling.retention", &scaling.retention, ANY),
                progress_deadline: read("spec.timeouts.start", &timeouts.start, POSITIVE),
            },
        };
        let wait = read("spec.timeouts.wait", &timeouts.wait, POSITIVE);
        let stop = read("spec.timeouts.stop", &timeouts.stop, ANY);
        let mut rules = ServiceRules {
            static_responses: spec.static_responses.clone(),
            waiting_page: spec.waiting_page.clone(),
            affinity: spec.affinity.clone(),
        };
        if let Err(problem) = rules.validate() {
            invalid.get_or_insert(Invalid::new("InvalidSpec", "spec", problem));
            rules = ServiceRules::default();
        }
        // Only an activator applies these, so requests must not bypass it.
        if !rules.static_responses.is_empty() || rules.affinity.is_some() {
            revision.scale.target_burst_capacity = -1.0;
        }
        // KEDA may remove the last pod at any moment, and a worker gets no requests.
        if spec.is_scaled_by_keda() || spec.service.is_none() {
            revision.scale.target_burst_capacity = -1.0;
        }
        if spec.service.is_none() {
            revision.bounds.grace = Duration::ZERO;
        }
        let rules = (rules != ServiceRules::default()).then(|| Arc::new(rules));
        let signals = Signals::new(spec).map(|signals| signals.map(Arc::new));
        let invalid = invalid.or_else(|| signals.as_ref().err().cloned());
        Settings { revision, wait, stop, rules, signals, invalid }
    }
}

fn scale(scaling: &Scaling, limit: i32, stable_window: Duration, scale_down_delay: Duration) -> ScaleSpec {
    let metric = if scaling.metric == Metric::Rps { revision::Metric::Rps } else { revision::Metric::Concurrency };
    let default_total = metric.default_total(limit.try_into().unwrap_or(0));
    // With CPU or memory, concurrency still decides the request path.
    let total =
        scaling.target.filter(|_| matches!(scaling.metric, Metric::Concurrency | Metric::Rps)).unwrap_or(default_total);
    ScaleSpec {
        metric,
        target: total * scaling.target_utilization_percentage / 100.0,
        total,
        target_burst_capacity: scaling.target_burst_capacity.into(),
        panic_threshold: scaling.panic_threshold_percentage / 100.0,
        stable_window,
        scale_down_delay,
        initial_scale: scaling.min_scale,
        activation_scale: scaling.activation_scale,
        ..ScaleSpec::KNATIVE
    }
}
