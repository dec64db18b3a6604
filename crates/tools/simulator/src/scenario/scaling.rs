//! Reads the policy and its settings. The defaults and ranges are those of `zeroscale run`.

use super::document::{Document, Origin};
use super::read::{CPU_MAX, DAY, HOUR, SECOND};
use super::values::{choice, count, cpu, duration, fraction, whole_seconds};
use super::{Hpa, PODS_MAX, Policy, keys};
use crate::error::InputError;
use crate::load::Unit;
use model::compat::Compat;
use model::revision::NO_LIMIT;
use model::service::ServiceSpec;
use model::settings::{Given, Kind, METRIC, Platform, Problem, TARGET, Value, sleep_after};
use policy::hpa::{self, Behavior, PolicyKind, ResourceTarget, Rules, Select};
use policy::load::collect::Silence;
use std::time::Duration;

const CPU_TARGET: ResourceTarget = ResourceTarget::Utilization(80);
const INT_MAX: u32 = i32::MAX.unsigned_abs();

pub(super) struct Scaling {
    pub(super) policy: Policy,
    pub(super) revision: ServiceSpec,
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
pub(crate) fn default_unit(document: &Document) -> Result<Unit, InputError> {
    let metrics = [("concurrency", Unit::Concurrency), ("rps", Unit::Rps), ("cpu", Unit::Cores)];
    document.or("metric", Unit::Concurrency, choice(&metrics))
}

pub(super) fn read(document: &Document) -> Result<Scaling, InputError> {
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

fn revision(document: &Document, unit: Unit) -> Result<ServiceSpec, InputError> {
    let mut given = Given::default();
    for &setting in keys::settings() {
        let parse = |text: &str| match setting.kind {
            Kind::Duration => duration(Duration::ZERO, NO_LIMIT)(text).map(Value::from),
            Kind::Count if setting.name.ends_with("-scale") => count(0, PODS_MAX)(text).map(Value::from),
            _ => setting.parse(text).map_err(|problem| input::printable(&problem)),
        };
        // With `metric: cpu`, these two describe the HPA's target.
        if (unit != Unit::Cores || ![&METRIC, &TARGET].contains(&setting))
            && let Some(value) = document.get(setting.name, parse)?
        {
            given.set(setting, value);
        }
    }
    let (mut spec, problems) = given.resolve("load", document.platform.unwrap_or(Platform::Simulator));
    let error =
        |problem: &Problem| document.error(problem.setting.name, problem.message(|bound| bound.name.to_owned()));
    problems.first().map_or(Ok(()), |problem| Err(error(problem)))?;
    if let Some(time) = document.get("sleep-after", duration(SECOND, 365 * DAY))? {
        // A flag overrides the file, as it does for every other key.
        let is_flag = |key| matches!(document.origin(key), Some(Origin::Flag(_)));
        let is_binding = |key| document.has(key) && (is_flag(key) || !is_flag("sleep-after"));
        let slept = match is_binding("retention") {
            true => Err("cannot be combined with retention".to_owned()),
            false => sleep_after(&mut spec, time, is_binding("window")),
        };
        slept.map_err(|problem| document.error("sleep-after", problem))?;
    }
    Ok(spec)
}

/// A percentage of the request, or an amount such as `500m`.
fn cpu_target(text: &str) -> Result<ResourceTarget, String> {
    match text.ends_with('m') {
        true => cpu(1, CPU_MAX)(text).map(ResourceTarget::AverageValue),
        false => count(1, 100_000)(text.trim_end_matches(['%', ' ']))
            .map(|percent| ResourceTarget::Utilization(percent.cast_signed())),
    }
}

fn hpa(document: &Document) -> Result<Hpa, InputError> {
    let Hpa { sync_period, metric_window, controller, .. } = Hpa::default();
    let span = |key, default| document.or(key, default, duration(Duration::ZERO, DAY));
    let tolerance = document.or("hpa.tolerance", controller.tolerance_up, fraction)?;
    let behavior = || {
        let scale_up = rules(document, "behavior.scale-up")?;
        let scale_down = rules(document, "behavior.scale-down")?;
        Ok::<_, InputError>(Behavior { scale_up, scale_down })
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
        },
        behavior: document.has("behavior").then(behavior).transpose()?,
    })
}

fn rules(document: &Document, section: &str) -> Result<Rules, InputError> {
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
        policies: policies.map(policy).collect::<Result<_, InputError>>()?,
        tolerance: document.get(&key("tolerance"), fraction)?,
    })
}
