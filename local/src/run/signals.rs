//! Turns `--metric cpu|memory`, `--triggers` and `--worker` into the service's signals.

use super::flags::{MEMORY_MIN, MetricFlag, RunFlags, Target};
use crate::instance::flags::CompatFlag;
use crate::signals::scaled_object::Bounds;
use crate::signals::{CPU_PERCENT, Signals, file, mebibytes};
use model::settings::{MIN_SCALE, usual_max_scale};
use policy::hpa::{Quantities, Resource, ResourceTarget};
use policy::signal::Requests;
use std::time::Duration;

/// The signals, if any, and the pod counts that they imply. The caller sets the window.
///
/// # Errors
/// The first one, naming its flag.
pub(super) fn from_flags(flags: &RunFlags, name: &str) -> Result<(Option<Signals>, Bounds), String> {
    let requests = Quantities { cpu: flags.cpu_request, memory: flags.memory_request };
    let mut signals = Signals::new(requests, Duration::ZERO);
    let mut bounds = Bounds::default();
    if let Some(path) = &flags.triggers {
        let file = file::read(path).and_then(|file| file.check().map(|_| file));
        let file = file.map_err(|error| format!("--triggers {}: {error}", path.display()))?;
        signals.add_triggers(&file, name, flags.instance.sleep_after);
        bounds = file.bounds;
        bounds.max = bounds.max.or(file.schedules_several_pods().then(|| usual_max_scale().number() as u32));
    }
    if let Some((resource, target)) = resource_target(flags)? {
        signals.scale_on(resource, target);
    }
    for (resource, request) in [(Resource::Cpu, requests.cpu), (Resource::Memory, requests.memory)] {
        let needed = crate::signals::needs_request(&signals.spec, resource);
        let name = resource.as_str();
        if needed && signals.requests.get(resource).is_none() {
            return Err(format!("--{name}-request: is required for a {name} target in percent"));
        }
        if !needed && request.is_some() {
            return Err(format!("--{name}-request: has no effect without a {name} target in percent"));
        }
    }
    if flags.worker {
        signals.spec.requests = Requests::Never;
        if signals.spec.triggers.is_empty() {
            let min = flags
                .instance
                .given()
                .get(&MIN_SCALE)
                .map(|pods| pods.number() as u32)
                .or(bounds.min)
                .unwrap_or(signals.spec.resources.len().min(1) as u32);
            if min == 0 {
                return Err(
                    "--worker: nothing would wake it; add --triggers with an event source, or --min-scale".into()
                );
            }
            bounds.min = Some(min);
        }
    } else if signals.poller.is_none() && signals.spec.resources.is_empty() {
        return Ok((None, bounds));
    }
    if flags.instance.compat == CompatFlag::Strict {
        return Err("--compat strict: scales on requests only, without CPU, memory, triggers or workers".to_owned());
    }
    Ok((Some(signals), bounds))
}

fn resource_target(flags: &RunFlags) -> Result<Option<(Resource, ResourceTarget)>, &'static str> {
    let (resource, target) = match (flags.metric, flags.target) {
        (MetricFlag::Concurrency | MetricFlag::Rps, None) => return Ok(None),
        (MetricFlag::Concurrency | MetricFlag::Rps, Some(Target::Number(_))) if !flags.worker => return Ok(None),
        (MetricFlag::Concurrency | MetricFlag::Rps, Some(_)) => return Err("--target: needs --metric cpu or memory"),
        (MetricFlag::Cpu, None) => (Resource::Cpu, Target::Percent(CPU_PERCENT)),
        (MetricFlag::Cpu, Some(target)) => (Resource::Cpu, target),
        (MetricFlag::Memory, None) => return Err("--target: is required with --metric memory, as in --target 200Mi"),
        (MetricFlag::Memory, Some(target)) => (Resource::Memory, target),
    };
    let target = match target {
        Target::Number(mib) if resource == Resource::Memory && flags.memory_request.is_none() => {
            (mib >= 1.0).then(|| mebibytes(mib))
        }
        Target::Number(percent) | Target::Percent(percent) => {
            (percent >= 1.0 && percent.fract() == 0.0).then_some(ResourceTarget::Utilization(percent as i32))
        }
        Target::Quantity(milli) if resource == Resource::Memory && milli < MEMORY_MIN => {
            return Err("--target: is less than a megabyte; write megabytes as 200M or 200Mi");
        }
        Target::Quantity(milli) => Some(ResourceTarget::AverageValue(milli)),
    };
    Ok(Some((
        resource,
        target.ok_or("--target: must be a whole percentage from 1, or a quantity such as 500m or 200Mi")?,
    )))
}
