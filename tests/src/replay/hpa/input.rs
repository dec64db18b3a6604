//! Reads the pods, metric sources and `autoscaling/v2` objects of a row.

use crate::replay::row::{Verdict, at, differs, float, int, part, parts, seconds};
use model::moment::Moment;
use policy::hpa::{
    Behavior, Container, ContainerKind, ContainerUsage, Phase, Pod, PodMetrics, Policy, PolicyKind, Quantities,
    Readiness, Resource, Rules, Sample, Samples, Select, Settings,
};
use serde_json::Value;

/// `read(value)`, or `None` for null.
pub(super) fn optional<T>(value: &Value, read: impl FnOnce(&Value) -> Verdict<T>) -> Verdict<Option<T>> {
    (!value.is_null()).then(|| read(value)).transpose()
}

/// The moment `t` seconds into a row.
pub(super) fn moment(t: &Value) -> Verdict<Moment> {
    Ok(at((float(t)? * 1000.0).round() as i64))
}

/// The moment `age` seconds before `now`.
pub(super) fn ago(age: &Value, now: Moment) -> Verdict<Moment> {
    Ok(Moment::from_unix_millis(now.unix_millis() - (float(age)? * 1000.0).round() as i64))
}

/// A Kubernetes quantity, in thousandths.
pub(super) fn quantity(value: &Value) -> Verdict<i64> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    match model::quantity::parse(&text) {
        Some(units) => Ok((units * 1000.0).round() as i64),
        None => differs(format!("malformed row: {value} is no quantity")),
    }
}

/// Only CPU has rules of its own, so memory stands for every other resource.
pub(super) fn resource(name: &Value) -> Resource {
    if name == "cpu" { Resource::Cpu } else { Resource::Memory }
}

/// The controller's settings; Kubernetes' defaults where the row has none.
pub(super) fn settings(row: &Value) -> Verdict<Settings> {
    let default = Settings::KUBERNETES;
    let span = |key, default| optional(&row[key], seconds).map(|span| span.unwrap_or(default));
    Ok(Settings {
        tolerance_up: optional(&row["tolerance_up"], float)?.unwrap_or(default.tolerance_up),
        tolerance_down: optional(&row["tolerance_down"], float)?.unwrap_or(default.tolerance_down),
        downscale_window: span("downscale_window_s", default.downscale_window)?,
        cpu_initialization: span("cpu_init_period_s", default.cpu_initialization)?,
        initial_readiness_delay: span("initial_readiness_delay_s", default.initial_readiness_delay)?,
    })
}

pub(super) fn behavior(up: &Value, down: &Value) -> Verdict<Behavior> {
    Ok(Behavior { scale_up: rules(up)?, scale_down: rules(down)? })
}

/// A `behavior` block, if there is one.
pub(super) fn block(block: &Value) -> Verdict<Option<Behavior>> {
    optional(block, |block| behavior(&block["scaleUp"], &block["scaleDown"]))
}

fn rules(rules: &Value) -> Verdict<Rules> {
    let policy = |policy: &Value| {
        let kind = named(&policy["type"], PolicyKind::parse)?;
        Ok(Policy { kind, value: part(&policy["value"])?, period: seconds(&policy["periodSeconds"])? })
    };
    Ok(Rules {
        stabilization_window: optional(&rules["stabilizationWindowSeconds"], seconds)?,
        select: optional(&rules["selectPolicy"], |name| named(name, Select::parse))?.unwrap_or_default(),
        policies: parts(&rules["policies"])?.iter().map(policy).collect::<Verdict<_>>()?,
        tolerance: optional(&rules["tolerance"], quantity)?.map(|milli| milli as f64 / 1000.0),
    })
}

fn named<T>(name: &Value, parse: fn(&str) -> Option<T>) -> Verdict<T> {
    name.as_str().and_then(parse).map_or_else(|| differs(format!("malformed row: unknown name {name}")), Ok)
}

/// A row gives one amount, for whichever resource is asked about.
fn either(amount: &Value) -> Verdict<Quantities> {
    let amount = optional(amount, int)?;
    Ok(Quantities { cpu: amount, memory: amount })
}

pub(super) fn pods(pods: &Value, now: Moment) -> Verdict<Vec<Pod>> {
    parts(pods)?.iter().map(|of| pod(of, now)).collect()
}

fn pod(pod: &Value, now: Moment) -> Verdict<Pod> {
    let container = |of: &Value| {
        let kind = match of["kind"].as_str() {
            Some("sidecar") => ContainerKind::Sidecar,
            Some("init") => ContainerKind::Init,
            _ => ContainerKind::App,
        };
        Ok(Container { name: part(&of["name"])?, kind, requests: either(&of["request_m"])? })
    };
    let since = optional(&pod["ready_change_age_s"], |age| ago(age, now))?.unwrap_or(Moment::MIN);
    let own = &pod["pod_level_requests_m"];
    Ok(Pod {
        name: part(&pod["name"])?,
        phase: match pod["phase"].as_str() {
            Some("Pending") => Phase::Pending,
            Some("Running") => Phase::Running,
            Some("Succeeded" | "Failed") => Phase::Ended,
            _ => Phase::Unknown,
        },
        deleting: pod["deleting"] == true,
        started: optional(&pod["start_age_s"], |age| ago(age, now))?,
        ready: match pod["ready"].as_str() {
            None | Some("none") => None,
            Some("Unknown") => Some(Readiness { status: None, since }),
            Some(status) => Some(Readiness { status: Some(status == "True"), since }),
        },
        containers: parts(&pod["containers"])?.iter().map(container).collect::<Verdict<_>>()?,
        requests: Quantities { cpu: optional(&own["cpu"], int)?, memory: optional(&own["memory"], int)? },
    })
}

/// A metric source's response, in each of the forms that a metric can ask for.
pub(super) struct Source {
    pub(super) has_failed: bool,
    pub(super) usage: Vec<PodMetrics>,
    pub(super) samples: Samples,
    /// The sum of its series, if it has any.
    pub(super) total: Option<i64>,
}

impl Source {
    /// `container` names the one that per-pod values belong to.
    pub(super) fn read(source: &Value, container: Option<&str>, now: Moment) -> Verdict<Source> {
        let entries = |value: &Value| value.as_object().cloned().unwrap_or_default();
        let sample = |of: &Value| {
            Ok(Sample { value: int(&of["value_m"])?, at: ago(&of["age_s"], now)?, window: seconds(&of["window_s"])? })
        };
        let used = |name: &str, of: &Value| Ok(ContainerUsage { name: name.into(), usage: either(&of["value_m"])? });
        let (mut usage, mut samples) = (Vec::new(), Samples::new());
        let mut add = |pod: &str, Sample { at, window, .. }, containers| {
            usage.push(PodMetrics { name: pod.into(), at, window, containers });
        };
        for (pod, of) in entries(&source["pods"]) {
            samples.insert(pod.as_str().into(), sample(&of)?);
            add(&pod, sample(&of)?, vec![used(container.unwrap_or("app"), &of)?]);
        }
        for (pod, of) in entries(&source["containers"]) {
            let containers = entries(&of);
            let timed = container.and_then(|name| containers.get(name)).or(containers.values().next());
            let none = Sample { value: 0, at: now, window: std::time::Duration::ZERO };
            let all = containers.iter().map(|(name, of)| used(name, of)).collect::<Verdict<_>>()?;
            add(&pod, timed.map_or(Ok(none), sample)?, all);
        }
        let mut series: Vec<i64> = parts(&source["values_m"])?;
        series.extend(optional(&source["value_m"], int)?);
        let total = series.into_iter().reduce(i64::saturating_add);
        Ok(Source { has_failed: !source["error"].is_null(), usage, samples, total })
    }
}
