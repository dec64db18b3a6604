//! Validates a scenario's keys and applies their defaults.

use super::document::Document;
use super::overload::Overload;
use super::values::{self, choice, count, cpu, duration, whole_seconds};
use super::{
    Arrivals, Clients, Distribution, Durations, NodeGroup, PODS_MAX, Pods, Policy, Requests, Scenario, Variation,
    scaling,
};
use crate::error::InputError;
use crate::load::{Demand, Load, Profile, Second};
use model::service::ServiceSpec;
use policy::scaling::backlog;
use std::time::Duration;

const NODES_MAX: u32 = 5000;
/// Millicores of a pod or a node.
pub(super) const CPU_MAX: i64 = 10_000_000;
const MILLISECOND: Duration = Duration::from_millis(1);
pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const HOUR: Duration = Duration::from_secs(3600);
pub(super) const DAY: Duration = Duration::from_secs(86_400);

/// About the share of their memory that dozing apps keep.
const DOZE_COST: f64 = 0.25;

impl Scenario {
    /// Reads a scenario whose load consists of shapes.
    ///
    /// # Errors
    /// A message that names the line and the key.
    pub fn parse(yaml: &str) -> Result<Scenario, InputError> {
        let document = Document::parse("scenario", yaml)?;
        Scenario::read(&document, &Profile::read(&document, None, scaling::default_unit(&document)?)?)
    }

    pub(crate) fn read(document: &Document, profile: &Profile) -> Result<Scenario, InputError> {
        let demand = profile.unit.demand();
        let scaling::Scaling { policy, revision, cpu_target, hpa } = scaling::read(document)?;
        let seed = document.or("seed", 0, count(0, u32::MAX))?.into();
        let (requests, durations) = requests(document, profile, &revision, seed)?;
        if cpu_target.is_some() && demand != Demand::Cpu && !document.has("cpu-per-request") {
            let problem = "missing; `metric: cpu` needs the CPU time of a request, such as 20ms, or a load in cores";
            return Err(document.error("cpu-per-request", problem));
        }
        let at_least = revision.bounds.min_scale.unsigned_abs();
        let initial = match policy {
            Policy::Zeroscale { .. } => at_least,
            Policy::Hpa => at_least.max(1),
            Policy::Fixed(replicas) => replicas,
        };
        let pods = Pods {
            // At zero the HPA is switched off.
            initial: document.or("initial-pods", initial, count(0, PODS_MAX))?.max((policy == Policy::Hpa).into()),
            stop: document.or("pod-stop", Duration::ZERO, duration(Duration::ZERO, HOUR))?,
            cpu_request: document.or("cpu-request", 1000, cpu(1, CPU_MAX))?,
            cpu_target,
        };
        let starts = starts(document, profile)?;
        let start = starts.mean();
        let factor = document.or("load.scale", 1.0, values::number(0.0, 1e6))? * requests.concurrency_per(demand);
        let load = Load {
            name: document.or("name", String::new(), values::text)?,
            seconds: profile.values.iter().map(|value| Second { offered: value * factor, start }).collect(),
            restarts: Vec::new(),
        };
        let nodes = document.has("nodes").then(|| nodes(document, &pods)).transpose()?;
        let start_cpu = document.or("pod-start-cpu", 0, cpu(0, CPU_MAX))?;
        if start_cpu > 0 && nodes.is_none() {
            return Err(document.error("pod-start-cpu", "needs nodes.cpu, which the starting pods share"));
        }
        let doze_cost = document.or("doze-cost", DOZE_COST, values::fraction)?;
        let variation = Variation {
            durations,
            starts: starts.varies().then_some(starts),
            first_start: document.get("first-pod-start", duration(Duration::ZERO, HOUR))?,
            seed,
        };
        let learned = backlog::Profile {
            request: document.get("profile.request", duration(Duration::from_micros(1), DAY))?,
            start: document.get("profile.start", duration(Duration::from_micros(1), DAY))?,
            ..backlog::Profile::default()
        };
        let service = revision.into();
        let setup = Scenario {
            habits: Default::default(),
            load,
            demand,
            requests,
            policy,
            service,
            pods,
            hpa,
            nodes,
            start_cpu,
            doze_cost,
            variation,
            learned,
            overload: None,
        };
        Ok(Scenario { overload: Overload::read(document, &setup)?, ..setup })
    }
}

fn starts(document: &Document, profile: &Profile) -> Result<Distribution, InputError> {
    let default = Distribution::fixed(profile.pod_start.unwrap_or(2 * SECOND));
    let starts = document.or("pod-start", default, Distribution::parser(Duration::ZERO, HOUR))?;
    if starts.open_share() > 0.0 {
        return Err(document.error("pod-start", "`open` is only for request-duration"));
    }
    Ok(starts)
}

fn requests(
    document: &Document,
    profile: &Profile,
    service: &ServiceSpec,
    seed: u64,
) -> Result<(Requests, Durations), InputError> {
    let demand = profile.unit.demand();
    let clients =
        document.or("clients", Clients::Open, choice(&[("open", Clients::Open), ("closed", Clients::Closed)]))?;
    if clients == Clients::Closed && demand != Demand::Concurrency {
        return Err(document.error("clients", "`closed` needs a load whose unit is concurrency"));
    }
    let arrivals = [("even", Arrivals::Even), ("poisson", Arrivals::Poisson(seed)), ("fluid", Arrivals::Fluid)];
    let arrivals = document.or("arrivals", Arrivals::Even, choice(&arrivals))?;
    let (mean, durations) = durations(document, profile, arrivals)?;
    let cpu_time = document.get("cpu-per-request", duration(Duration::from_micros(1), DAY))?;
    let requests = Requests {
        duration: mean,
        cores: cpu_time.map_or(1.0, |time| time.as_secs_f64() / mean),
        clients,
        arrivals,
        wait_limit: service.wait_limit.unwrap_or(DAY),
        held_max: document.or("held-max", 10_000, count(0, u32::MAX))?.into(),
    };
    Ok((requests, durations))
}

/// The requests' mean duration in seconds, and where each gets its own.
fn durations(document: &Document, profile: &Profile, arrivals: Arrivals) -> Result<(f64, Durations), InputError> {
    const KEY: &str = "request-duration";
    let Some(given) = document.get(KEY, Distribution::parser(MILLISECOND, HOUR))? else {
        let mean = profile.request_duration.unwrap_or(100 * MILLISECOND).as_secs_f64();
        let is_traced = !profile.durations.is_empty() && arrivals != Arrivals::Fluid;
        return Ok((mean, if is_traced { Durations::Traced(profile.durations.clone()) } else { Durations::Same }));
    };
    if !given.varies() {
        return Ok((given.mean(), Durations::Same));
    }
    if arrivals == Arrivals::Fluid {
        return Err(document.error(KEY, "must be a single time with `arrivals: fluid`, which has its own distribution"));
    }
    if given.open_share() > 0.0 && profile.unit.demand() != Demand::Rps {
        return Err(document.error(KEY, "`open` needs a load that counts requests, such as `unit: rps`"));
    }
    if given.open_share() > 0.0 && document.has("cpu-per-request") {
        return Err(document.error(KEY, "`open` cannot be combined with cpu-per-request"));
    }
    Ok((given.mean().max(MILLISECOND.as_secs_f64()), Durations::Drawn(given)))
}

fn nodes(document: &Document, pods: &Pods) -> Result<NodeGroup, InputError> {
    let cpu = document.require("nodes.cpu", cpu(1, CPU_MAX))?;
    if cpu < pods.cpu_request {
        return Err(
            document.error("nodes.cpu", format!("a pod with cpu-request {}m fits on no node", pods.cpu_request))
        );
    }
    let min = document.or("nodes.min", 1, count(0, NODES_MAX))?;
    let max = document.or("nodes.max", NODES_MAX, count(min.max(1), NODES_MAX))?;
    let enough = pods.initial.div_ceil((cpu / pods.cpu_request) as u32).clamp(min, max);
    let seconds = |key, default: u32| document.or(key, default * SECOND, whole_seconds(Duration::ZERO, DAY));
    Ok(NodeGroup {
        cpu,
        initial: document.or("nodes.initial", enough, count(0, NODES_MAX))?,
        min,
        max,
        boot: seconds("nodes.boot", 60)?,
        scan_interval: document.or("nodes.scan-interval", 10 * SECOND, whole_seconds(SECOND, DAY))?,
        utilization_threshold: document.or("nodes.scale-down-utilization-threshold", 0.5, values::fraction)?,
        unneeded_time: seconds("nodes.scale-down-unneeded-time", 600)?,
        delay_after_add: seconds("nodes.scale-down-delay-after-add", 600)?,
        delete_delay: seconds("nodes.delete-delay", 5)?,
    })
}
