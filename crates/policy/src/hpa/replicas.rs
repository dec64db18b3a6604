//! The replica calculation: from one metric's reading to a pod count.
//!
//! Casts from `f64` saturate, which caps a count at `i32::MAX`.

use super::metrics::{Metric, MetricError, Proposal, ResourceTarget, TotalTarget};
use super::pods::{self, Group, Pod, Resource, Samples};
use super::{Scale, Settings};
use model::moment::Moment;
use std::collections::BTreeMap;

const NO_PODS: &str = "there are no pods";
const NO_SAMPLES: &str = "no ready pod has a sample";

/// A value per pod name.
type Values<'a> = BTreeMap<&'a str, i64>;

/// Computes the pod count that one metric proposes.
///
/// # Errors
/// If the source failed, or the pods lack samples or requests.
pub fn propose(metric: &Metric<'_>, scale: &Scale, settings: &Settings, now: Moment) -> Result<Proposal, MetricError> {
    let calculator = Calculator { scale, settings, now };
    let proposal = match *metric {
        Metric::Resource { resource, container, target, pods, usage } => usage
            .map_err(str::to_owned)
            .and_then(|usage| pods::samples(usage, resource, container))
            .and_then(|samples| calculator.per_pod(pods, &samples, Some((resource, container)), target)),
        Metric::Pods { target, pods, samples, .. } => samples
            .map_err(str::to_owned)
            .and_then(|samples| calculator.per_pod(pods, samples, None, ResourceTarget::AverageValue(target))),
        Metric::Total { target, value, ready, .. } => {
            value.and_then(|value| calculator.workload_wide(value, target, ready)).map_err(str::to_owned)
        }
        Metric::Replicas { replicas, .. } => Ok(Proposal { replicas, usage: 0, utilization: None }),
        Metric::Invalid { message, .. } => Err(message.to_owned()),
    };
    proposal.map_err(|message| MetricError { reason: metric.failure(), message })
}

/// Adds up the series of an external metric.
///
/// # Errors
/// If there is none.
pub fn total(series: &[i64]) -> Result<i64, &'static str> {
    series.iter().copied().reduce(i64::saturating_add).ok_or("the metric has no series")
}

impl MetricError {
    /// Whether the source responded, but had no sample that counts.
    pub fn lacks_samples(&self) -> bool {
        self.message == NO_PODS || self.message == NO_SAMPLES
    }
}

struct Calculator<'a> {
    scale: &'a Scale,
    settings: &'a Settings,
    now: Moment,
}

impl Calculator<'_> {
    fn per_pod(
        &self,
        pods: &[Pod],
        samples: &Samples,
        resource: Option<(Resource, Option<&str>)>,
        target: ResourceTarget,
    ) -> Result<Proposal, String> {
        if pods.is_empty() {
            return Err(NO_PODS.to_owned());
        }
        let is_cpu = matches!(resource, Some((Resource::Cpu, _)));
        let group = |pod: &Pod| pod.group(samples.get(&pod.name), is_cpu, self.settings, self.now);
        let groups: Vec<(&str, Group)> = pods.iter().map(|pod| (&*pod.name, group(pod))).collect();
        let named = |wanted| groups.iter().filter(move |(_, group)| *group == wanted).map(|(name, _)| *name);

        let mut values: Values<'_> = samples.iter().map(|(name, sample)| (&**name, sample.value)).collect();
        for name in named(Group::Ignored).chain(named(Group::Unready)) {
            values.remove(name);
        }
        if values.is_empty() {
            return Err(NO_SAMPLES.to_owned());
        }
        let mut requests = Values::new();
        if let (Some((resource, container)), ResourceTarget::Utilization(_)) = (resource, target) {
            for pod in pods {
                requests.insert(&pod.name, pod.request(resource, container)?);
            }
        }

        let (ratio, measured) = measure(&values, &requests, target)?;
        let current = self.scale.replicas;
        let up_with_unready = ratio > 1.0 && named(Group::Unready).next().is_some();
        if !up_with_unready && named(Group::Missing).next().is_none() {
            let by_ratio = times(ratio, named(Group::Ready).count());
            return Ok(Proposal {
                replicas: if self.settings.tolerates(ratio) { current } else { by_ratio },
                ..measured
            });
        }

        // Pods without a usable sample are assumed to oppose the change.
        if ratio < 1.0 {
            values.extend(named(Group::Missing).map(|name| (name, fully_used(requests.get(name), target))));
        } else if ratio > 1.0 {
            values.extend(named(Group::Missing).chain(named(Group::Unready)).map(|name| (name, 0)));
        }
        let (cautious, _) = measure(&values, &requests, target)?;
        let replicas = times(cautious, values.len());
        let reversed = (ratio < 1.0 && cautious > 1.0) || (ratio > 1.0 && cautious < 1.0);
        let contrary = (cautious < 1.0 && replicas > current) || (cautious > 1.0 && replicas < current);
        let holds = self.settings.tolerates(cautious) || reversed || contrary;
        Ok(Proposal { replicas: if holds { current } else { replicas }, ..measured })
    }

    fn workload_wide(&self, value: i64, target: TotalTarget, ready: Option<i32>) -> Result<Proposal, &'static str> {
        let (replicas, usage) = match target {
            TotalTarget::Value(target) => {
                let ratio = value as f64 / target as f64;
                let replicas = match self.scale.replicas {
                    0 => ratio.ceil() as i32,
                    current if self.settings.tolerates(ratio) => current,
                    _ => (ratio * f64::from(ready.ok_or(NO_PODS)?)).ceil() as i32,
                };
                (replicas, value)
            }
            TotalTarget::AverageValue(target) => {
                let value = value as f64;
                let target = target as f64;
                let pods = self.scale.status_replicas;
                let holds = self.settings.tolerates(value / (target * f64::from(pods)));
                let average = if pods == 0 { 0 } else { (value / f64::from(pods)).ceil() as i64 };
                (if holds { pods } else { (value / target).ceil() as i32 }, average)
            }
        };
        Ok(Proposal { replicas, usage, utilization: None })
    }
}

/// The ratio of usage to target. Usage is truncated to whole percent or thousandths first, as in
/// Kubernetes, which decides cases at the edge of the tolerance.
fn measure(values: &Values<'_>, requests: &Values<'_>, target: ResourceTarget) -> Result<(f64, Proposal), String> {
    let narrow = |wide: i128| i64::try_from(wide).unwrap_or(i64::MAX);
    match target {
        ResourceTarget::AverageValue(target) => {
            let usage = narrow(values.values().copied().map(i128::from).sum::<i128>() / values.len() as i128);
            Ok((usage as f64 / target as f64, Proposal { replicas: 0, usage, utilization: None }))
        }
        ResourceTarget::Utilization(target) => {
            let mut used = 0;
            let mut requested = 0;
            let mut pods = 0;
            for (value, request) in values.iter().filter_map(|(name, value)| Some((*value, *requests.get(name)?))) {
                used += i128::from(value);
                requested += i128::from(request);
                pods += 1;
            }
            if requested == 0 {
                return Err("no pod has both a sample and a request above zero".to_owned());
            }
            let percent = i32::try_from(used * 100 / requested).unwrap_or(i32::MAX);
            let measured = Proposal { replicas: 0, usage: narrow(used / pods), utilization: Some(percent) };
            Ok((f64::from(percent) / f64::from(target), measured))
        }
    }
}

/// The value assumed for a pod without a sample when scaling down.
fn fully_used(request: Option<&i64>, target: ResourceTarget) -> i64 {
    match target {
        ResourceTarget::Utilization(percent) => request.unwrap_or(&0).saturating_mul(percent.max(100).into()) / 100,
        ResourceTarget::AverageValue(value) => value,
    }
}

fn times(ratio: f64, pods: usize) -> i32 {
    (ratio * pods as f64).ceil() as i32
}
