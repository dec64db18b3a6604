//! Reads the policy and its settings. The defaults and ranges are those of `zeroscale run`.

use super::document::Document;
use super::read::{CPU_MAX, DAY, HOUR, SECOND};
use super::values::{choice, count, cpu, duration, fraction, number, percentage, whole_seconds};
use super::{Hpa, PODS_MAX, Policy};
use crate::load::Unit;
use knative::config::{TARGET_LOWEST, WINDOW_LONGEST, WINDOW_SHORTEST};
use policy::collect::Silence;
use policy::compat::Compat;
use policy::hpa::{self, Behavior, PolicyKind, ResourceTarget, Rules, Select};
use policy::revision::{Aggregation, Bounds, Metric, NO_LIMIT, RevisionSpec, ScaleSpec, Timeouts, WindowSpec};
use std::time::Duration;

const CPU_TARGET: ResourceTarget = ResourceTarget::Utilization(80);
const INT_MAX: u32 = i32::MAX.unsigned_abs();

pub(super) struct Scaling {
    pub(super) policy: Policy,
    pub(super) revision: RevisionSpec,
    pub(super) cpu_target: Option<ResourceTarget>,
    pub(super) hpa: Hpa,
}

#[derive(Clone, Copy, PartialEq)]
enum Name {
    Zeroscale,
    Knative,
    Hpa,
    Fixed,
}

/// The unit of the scaling metric, which is the default unit of the load.
pub(crate) fn default_unit(document: &Document) -> Result<Unit, String> {
    let metrics = [("concurrency", Unit::Concurrency), ("rps", Unit::Rps), ("cpu", Unit::Cores)];
    document.or("metric", Unit::Concurrency, choice(&metrics))
}

pub(super) fn read(document: &Document) -> Result<Scaling, String> {
    let compat = [("better", Name::Zeroscale), ("strict", Name::Knative)];
    let names =
        [("zeroscale", Name::Zeroscale), ("knative", Name::Knative), ("hpa", Name::Hpa), ("fixed", Name::Fixed)];
    let name = document.or("policy", document.or("compat", Name::Zeroscale, choice(&compat))?, choice(&names))?;
    let metric = default_unit(document)?;
    let revision = revision(document, metric)?;
    let cpu_target = (metric == Unit::Cores).then(|| document.or("target", CPU_TARGET, cpu_target)).transpose()?;
    let mut hpa = hpa(document)?;
    if cpu_target.is_some() && (name == Name::Zeroscale || (name == Name::Knative && document.has("window"))) {
        let Behavior { scale_up, scale_down } = hpa.behavior.get_or_insert_default();
        scale_down.stabilization_window.get_or_insert(revision.windows.stable);
        if name == Name::Knative {
            scale_up.stabilization_window.get_or_insert(revision.windows.stable);
        }
    }
    let autoscaler =
        |compat| Policy::Zeroscale { compat, silence: Silence::Idle, burst_reports: compat == Compat::Better };
    let replicas = document.get("replicas", count(0, PODS_MAX))?;
    let policy = match (name, replicas, revision.bounds.max_scale.unsigned_abs()) {
        (Name::Zeroscale, ..) => autoscaler(Compat::Better),
        (Name::Knative, ..) if cpu_target.is_none() => autoscaler(Compat::Strict),
        // Knative leaves CPU to an HPA.
        (Name::Knative | Name::Hpa, ..) => Policy::Hpa,
        (Name::Fixed, None, 0) => return Err(document.error("replicas", "missing; `fixed` needs it or max-scale")),
        (Name::Fixed, replicas, max) => Policy::Fixed(replicas.unwrap_or(max)),
    };
    Ok(Scaling { policy, revision, cpu_target, hpa })
}

fn revision(document: &Document, unit: Unit) -> Result<RevisionSpec, String> {
    let limit = document.or("container-concurrency", 0, count(0, INT_MAX))?;
    let metric = if unit == Unit::Rps { Metric::Rps } else { Metric::Concurrency };
    let target = match unit {
        Unit::Cores => None,
        _ => document.get("target", number(TARGET_LOWEST, INT_MAX.into()))?,
    };
    let total = target.unwrap_or(metric.default_total(limit));
    if metric == Metric::Concurrency && limit > 0 && total > limit.into() {
        return Err(document.error("target", format!("{total} is above container-concurrency {limit}")));
    }
    let stable = document.or("window", 60 * SECOND, whole_seconds(WINDOW_SHORTEST, WINDOW_LONGEST))?;
    let max_scale = document.or("max-scale", 10, count(0, PODS_MAX))?;
    let within_max = |key, default| match document.or(key, default, count(0, PODS_MAX))? {
        pods if max_scale > 0 && pods > max_scale => {
            Err(document.error(key, format!("{pods} is above max-scale {max_scale}")))
        }
        pods => Ok(pods.cast_signed()),
    };
    let min_scale = within_max("min-scale", 0)?;
    let delay = |key| document.or(key, Duration::ZERO, duration(Duration::ZERO, DAY));
    let burst = |text: &str| if text == "-1" { Ok(-1.0) } else { number(0.0, INT_MAX.into())(text) };
    let utilization = document.or("target-utilization-percentage", 70.0, percentage(1.0, 100.0))?;
    let panic_window = document.or("panic-window-percentage", 10.0, percentage(1.0, 100.0))?;
    Ok(RevisionSpec {
        service: "load".into(),
        configuration: "load".into(),
        container_concurrency: limit,
        timeouts: Timeouts { total: NO_LIMIT, response_start: None, idle: None, upgrade: None },
        scale: ScaleSpec {
            metric,
            target: (total * utilization / 100.0).max(TARGET_LOWEST),
            total,
            target_burst_capacity: document.or(
                "target-burst-capacity",
                ScaleSpec::KNATIVE.target_burst_capacity,
                burst,
            )?,
            panic_threshold: document.or("panic-threshold-percentage", 200.0, percentage(110.0, 1000.0))? / 100.0,
            stable_window: stable,
            scale_down_delay: delay("scale-down-delay")?,
            initial_scale: min_scale,
            activation_scale: within_max("activation-scale", 1)?,
            ..ScaleSpec::KNATIVE
        },
        windows: WindowSpec {
            stable,
            panic: WindowSpec::panic_of(stable, panic_window),
            aggregation: Aggregation::Linear,
        },
        bounds: Bounds {
            min_scale,
            max_scale: max_scale.cast_signed(),
            scale_to_zero: true,
            grace: delay("grace")?,
            retention: delay("retention")?,
            // Unlike `run`'s 60 s, Knative's default leaves time for a node to boot.
            progress_deadline: document.or("start-timeout", 600 * SECOND, duration(SECOND, DAY))?,
        },
    })
}

/// A percentage of the request, or an amount such as `500m`.
fn cpu_target(text: &str) -> Result<ResourceTarget, String> {
    match text.ends_with('m') {
        true => cpu(1, CPU_MAX)(text).map(ResourceTarget::AverageValue),
        false => count(1, 100_000)(text.trim_end_matches(['%', ' ']))
            .map(|percent| ResourceTarget::Utilization(percent.cast_signed())),
    }
}

fn hpa(document: &Document) -> Result<Hpa, String> {
    let Hpa { sync_period, metric_window, controller, .. } = Hpa::default();
    let span = |key, default| document.or(key, default, duration(Duration::ZERO, DAY));
    let tolerance = document.or("hpa.tolerance", controller.tolerance_up, fraction)?;
    let behavior = || {
        let (scale_up, scale_down) = (rules(document, "behavior.scale-up")?, rules(document, "behavior.scale-down")?);
        Ok::<_, String>(Behavior { scale_up, scale_down })
    };
    Ok(Hpa {
        sync_period: document.or("hpa.sync-period", sync_period, whole_seconds(SECOND, HOUR))?,
        metric_window: document.or("hpa.metric-window", metric_window, whole_seconds(Duration::ZERO, HOUR))?,
        controller: hpa::Settings {
            tolerance_up: tolerance,
            tolerance_down: tolerance,
            downscale_window: span("hpa.downscale-stabilization", controller.downscale_window)?,
            cpu_initialization: span("hpa.cpu-initialization-period", controller.cpu_initialization)?,
            initial_readiness_delay: span("hpa.initial-readiness-delay", controller.initial_readiness_delay)?,
            ..controller
        },
        behavior: document.has("behavior").then(behavior).transpose()?,
    })
}

fn rules(document: &Document, section: &str) -> Result<Rules, String> {
    let key = |name: &str| format!("{section}.{name}");
    let kinds = [PolicyKind::Pods, PolicyKind::Percent].map(|kind| (kind.as_str(), kind));
    let selects = [Select::Max, Select::Min, Select::Disabled].map(|select| (select.as_str(), select));
    let policy = |at: String| {
        Ok(hpa::Policy {
            kind: document.require(&format!("{at}.type"), choice(&kinds))?,
            value: document.require(&format!("{at}.value"), count(1, INT_MAX))?.cast_signed(),
            period: document.require(&format!("{at}.period-seconds"), whole_seconds(SECOND, HOUR / 2))?,
        })
    };
    let policies = (0..=u8::MAX).map(|index| key(&format!("policies.{index}"))).filter(|at| document.has(at));
    Ok(Rules {
        stabilization_window: document
            .get(&key("stabilization-window-seconds"), whole_seconds(Duration::ZERO, HOUR))?,
        select: document.or(&key("select-policy"), Select::Max, choice(&selects))?,
        policies: policies.map(policy).collect::<Result<_, String>>()?,
        tolerance: document.get(&key("tolerance"), fraction)?,
    })
}
