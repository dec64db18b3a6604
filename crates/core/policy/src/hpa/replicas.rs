//! The replica calculation: from one metric's reading to a pod count.
//!
//! The basic rule multiplies the number of pods by the ratio of usage to target, and keeps the
//! current count while that ratio is within the tolerance. If some pods have no usable sample, a
//! second, *cautious* ratio assumes the usage that opposes the change: those pods count as idle for
//! a scale-up, and as fully used for a scale-down. Unready pods count only for a scale-up.
//!
//! In this file, a *request* is the amount of CPU or memory that a pod reserves.
//!
//! Casts from `f64` saturate, which caps a count at `i32::MAX`.

use super::Settings;
use super::metrics::{Metric, Proposal, ResourceTarget, TotalTarget};
use super::pods::{self, Group, Pod, Resource, Samples};
use model::moment::Moment;
use std::collections::BTreeMap;

pub(crate) const NO_PODS: &str = "there are no pods";
pub(crate) const NO_SAMPLES: &str = "no ready pod has a sample";

/// A value per pod name.
type Values<'a> = BTreeMap<&'a str, i64>;

/// Computes the pod count that one metric proposes.
///
/// # Errors
/// If the metric has no reading, or the pods lack samples or requests.
pub fn propose(metric: &Metric<'_>, current: i32, settings: &Settings, now: Moment) -> Result<Proposal, String> {
    Calculator { current, settings, now }.propose(metric)
}

/// Returns whether a CPU or memory metric was read, but has no sample that counts.
pub(crate) fn lacks_samples(metric: &Metric<'_>, settings: &Settings, now: Moment) -> bool {
    let Metric::Resource { resource, container, pods, usage, .. } = *metric else { return false };
    let Ok(samples) = pods::samples(usage, resource, container) else { return false };
    let groups = Groups::of(pods, &samples, Some(resource), settings, now);
    pods.is_empty() || groups.usable_values(&samples).is_empty()
}

struct Calculator<'a> {
    /// The number of pods that the workload is set to have.
    current: i32,
    settings: &'a Settings,
    now: Moment,
}

/// The names of a workload's pods, by [`Group`].
#[derive(Default)]
struct Groups<'a> {
    ignored: Vec<&'a str>,
    unready: Vec<&'a str>,
    missing: Vec<&'a str>,
    ready: Vec<&'a str>,
}

impl<'a> Groups<'a> {
    fn of(pods: &'a [Pod], samples: &Samples, resource: Option<Resource>, settings: &Settings, now: Moment) -> Self {
        let is_cpu = resource == Some(Resource::Cpu);
        let mut groups = Groups::default();
        for pod in pods {
            match pod.group(samples.get(&pod.name), is_cpu, settings, now) {
                Group::Ignored => groups.ignored.push(&pod.name),
                Group::Unready => groups.unready.push(&pod.name),
                Group::Missing => groups.missing.push(&pod.name),
                Group::Ready => groups.ready.push(&pod.name),
            }
        }
        groups
    }

    /// Returns the values of the samples, without those of ignored and unready pods.
    fn usable_values<'s>(&self, samples: &'s Samples) -> Values<'s> {
        let mut values: Values<'_> = samples.iter().map(|(name, sample)| (&**name, sample.value)).collect();
        for name in self.ignored.iter().chain(&self.unready) {
            values.remove(*name);
        }
        values
    }
}

/// The usage of a set of pods, compared with the target.
struct Measurement {
    /// The ratio of usage to target.
    ratio: f64,
    /// The average usage per pod, in thousandths.
    usage: i64,
    /// The usage in percent of the requests, for a utilisation target.
    utilization: Option<i32>,
}

impl Calculator<'_> {
    fn propose(&self, metric: &Metric<'_>) -> Result<Proposal, String> {
        match *metric {
            Metric::Resource { resource, container, target, pods, usage } => {
                let samples = pods::samples(usage, resource, container)?;
                self.per_pod(pods, &samples, Some(resource), container, target)
            }
            Metric::Pods { target, pods, samples } => {
                // A custom metric belongs to no resource and no container.
                self.per_pod(pods, samples, None, None, ResourceTarget::AverageValue(target))
            }
            Metric::Total { target: TotalTarget::Value(target), value, ready } => {
                self.total_value(value, target, ready)
            }
            Metric::Total { target: TotalTarget::AverageValue(target), value, .. } => {
                Ok(self.total_average(value, target))
            }
            Metric::Replicas(replicas) => Ok(Proposal { replicas, usage: 0, utilization: None }),
            Metric::Unknown => Err("there is no current reading".to_owned()),
        }
    }

    /// Proposes a count for a metric that has a sample per pod. `resource` is `None` for a custom metric.
    fn per_pod(
        &self,
        pods: &[Pod],
        samples: &Samples,
        resource: Option<Resource>,
        container: Option<&str>,
        target: ResourceTarget,
    ) -> Result<Proposal, String> {
        if pods.is_empty() {
            return Err(NO_PODS.to_owned());
        }
        let groups = Groups::of(pods, samples, resource, self.settings, self.now);
        let mut values = groups.usable_values(samples);
        if values.is_empty() {
            return Err(NO_SAMPLES.to_owned());
        }
        // Only a utilisation target is relative to the requests. For other targets, the map stays empty.
        let mut requests = Values::new();
        if let Some(resource) = resource
            && matches!(target, ResourceTarget::Utilization(_))
        {
            for pod in pods {
                requests.insert(&pod.name, pod.request(resource, container)?);
            }
        }

        let Measurement { ratio, usage, utilization } = measure(&values, &requests, target)?;
        let scales_up_with_unready = ratio > 1.0 && !groups.unready.is_empty();
        let needs_caution = scales_up_with_unready || !groups.missing.is_empty();
        let replicas = if needs_caution {
            add_assumed_values(&mut values, &groups, ratio, &requests, target);
            let cautious_ratio = measure(&values, &requests, target)?.ratio;
            self.cautious_count(ratio, cautious_ratio, values.len())
        } else if self.settings.tolerates(ratio) {
            self.current
        } else {
            scaled_count(groups.ready.len(), ratio)
        };
        Ok(Proposal { replicas, usage, utilization })
    }

    /// Returns the count for `cautious_ratio`, which includes assumed values. Keeps the current count unless the
    /// measured ratio, the cautious ratio and the resulting count agree on the direction.
    fn cautious_count(&self, measured_ratio: f64, cautious_ratio: f64, pods: usize) -> i32 {
        let current = self.current;
        if self.settings.tolerates(cautious_ratio) {
            return current;
        }
        let replicas = scaled_count(pods, cautious_ratio);
        let contradicts_scale_up = cautious_ratio > 1.0 && (measured_ratio < 1.0 || replicas < current);
        let contradicts_scale_down = cautious_ratio < 1.0 && (measured_ratio > 1.0 || replicas > current);
        if contradicts_scale_up || contradicts_scale_down { current } else { replicas }
    }

    /// Proposes a count for a workload-wide value with a [`TotalTarget::Value`].
    fn total_value(&self, value: i64, target: i64, ready_pods: Option<i32>) -> Result<Proposal, String> {
        let ratio = value as f64 / target as f64;
        let current = self.current;
        let replicas = if current == 0 {
            // There are no pods to multiply by the ratio, so it is applied to one pod.
            ratio.ceil() as i32
        } else if self.settings.tolerates(ratio) {
            current
        } else {
            let ready_pods = ready_pods.ok_or(NO_PODS)?;
            (ratio * f64::from(ready_pods)).ceil() as i32
        };
        Ok(Proposal { replicas, usage: value, utilization: None })
    }

    /// Proposes a count for a workload-wide value with a [`TotalTarget::AverageValue`].
    fn total_average(&self, value: i64, target: i64) -> Proposal {
        let value = value as f64;
        let target = target as f64;
        let pods = self.current;
        let ratio = value / (target * f64::from(pods));
        let replicas = if self.settings.tolerates(ratio) { pods } else { (value / target).ceil() as i32 };
        let usage = if pods == 0 { 0 } else { (value / f64::from(pods)).ceil() as i64 };
        Proposal { replicas, usage, utilization: None }
    }
}

/// Compares the pods' usage with the target.
///
/// As in Kubernetes, the usage is first truncated to whole percent or thousandths. The truncation
/// decides cases at the edge of the tolerance.
fn measure(values: &Values<'_>, requests: &Values<'_>, target: ResourceTarget) -> Result<Measurement, String> {
    match target {
        ResourceTarget::AverageValue(target) => {
            let used: i128 = values.values().copied().map(i128::from).sum();
            let usage = average(used, values.len());
            Ok(Measurement { ratio: usage as f64 / target as f64, usage, utilization: None })
        }
        ResourceTarget::Utilization(target) => {
            let mut used = 0;
            let mut requested = 0;
            let mut pods = 0;
            for (name, &value) in values {
                let Some(&request) = requests.get(name) else { continue };
                used += i128::from(value);
                requested += i128::from(request);
                pods += 1;
            }
            if requested == 0 {
                return Err("no pod has both a sample and a request above zero".to_owned());
            }
            let percent = i32::try_from(used * 100 / requested).unwrap_or(i32::MAX);
            let ratio = f64::from(percent) / f64::from(target);
            Ok(Measurement { ratio, usage: average(used, pods), utilization: Some(percent) })
        }
    }
}

/// Adds values for the pods without a usable sample, such that they oppose the change that `ratio` asks for.
fn add_assumed_values<'a>(
    values: &mut Values<'a>,
    groups: &Groups<'a>,
    ratio: f64,
    requests: &Values<'_>,
    target: ResourceTarget,
) {
    if ratio < 1.0 {
        for &name in &groups.missing {
            let request = requests.get(name).copied().unwrap_or(0);
            values.insert(name, full_usage(request, target));
        }
    } else if ratio > 1.0 {
        for &name in groups.missing.iter().chain(&groups.unready) {
            values.insert(name, 0);
        }
    }
}

/// Returns the usage that is assumed for a fully used pod. This is the target, except that a utilisation target below
/// 100 % is raised to the whole request.
fn full_usage(request: i64, target: ResourceTarget) -> i64 {
    match target {
        ResourceTarget::Utilization(percent) => request.saturating_mul(percent.max(100).into()) / 100,
        ResourceTarget::AverageValue(value) => value,
    }
}

fn average(sum: i128, pods: usize) -> i64 {
    i64::try_from(sum / pods as i128).unwrap_or(i64::MAX)
}

/// Multiplies a number of pods by `ratio`, and rounds up.
fn scaled_count(pods: usize, ratio: f64) -> i32 {
    (ratio * pods as f64).ceil() as i32
}
