//! Pods, their resource requests and their usage samples.

use super::Settings;
use model::moment::Moment;
use model::service::PodName;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A resource that pods request and use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// In millicores.
    Cpu,
    /// In thousandths of a byte.
    Memory,
}

impl Resource {
    /// Returns the name in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Resource::Cpu => "cpu",
            Resource::Memory => "memory",
        }
    }

    pub fn parse(name: &str) -> Option<Resource> {
        [Resource::Cpu, Resource::Memory].into_iter().find(|resource| resource.as_str() == name)
    }
}

/// An amount of each resource, where it is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quantities {
    /// Millicores.
    pub cpu: Option<i64>,
    /// Thousandths of a byte.
    pub memory: Option<i64>,
}

impl Quantities {
    pub fn get(&self, resource: Resource) -> Option<i64> {
        match resource {
            Resource::Cpu => self.cpu,
            Resource::Memory => self.memory,
        }
    }
}

/// A pod of the scaled workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// `metadata.name`.
    pub name: PodName,
    pub phase: Phase,
    /// Whether the pod has a deletion timestamp.
    pub deleting: bool,
    /// `status.startTime`.
    pub started: Option<Moment>,
    /// The `Ready` condition, if the pod has one.
    pub ready: Option<Readiness>,
    /// The pod's containers, including init containers.
    pub containers: Vec<Container>,
    /// The resource requests that are set on the pod itself, rather than on its containers.
    pub requests: Quantities,
}

/// A pod's `status.phase`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The pod is not scheduled yet, or its containers are being created.
    Pending,
    Running,
    /// The phase is `Succeeded` or `Failed`.
    Ended,
    /// The pod's node does not report.
    Unknown,
}

/// A pod's `Ready` condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Readiness {
    /// The condition's status; `None` for `Unknown`.
    pub status: Option<bool>,
    /// When the status last changed.
    pub since: Moment,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// The name, which is unique within the pod.
    pub name: Arc<str>,
    /// When the container runs.
    pub kind: ContainerKind,
    pub requests: Quantities,
}

/// When a container runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerKind {
    /// An ordinary container.
    App,
    /// An init container with `restartPolicy: Always`.
    Sidecar,
    /// An init container that ends before the others start.
    Init,
}

/// One pod's entry in the resource metrics API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodMetrics {
    pub name: PodName,
    /// The end of the measurement.
    pub at: Moment,
    /// The length of the measurement.
    pub window: Duration,
    pub containers: Vec<ContainerUsage>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerUsage {
    pub name: Arc<str>,
    pub usage: Quantities,
}

/// One pod's value of one metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The value, in thousandths.
    pub value: i64,
    /// The end of the measurement.
    pub at: Moment,
    /// The length of the measurement.
    pub window: Duration,
}

/// Each pod's value of one metric.
pub type Samples = BTreeMap<PodName, Sample>;

/// How a pod counts in the replica calculation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Group {
    /// The pod has ended or is being deleted.
    Ignored,
    /// The pod is pending or warming up, so its sample is not used.
    Unready,
    /// The pod has no sample.
    Missing,
    /// The pod's sample is used.
    Ready,
}

impl Pod {
    /// Returns the pod's group. For CPU, a pod that is warming up is unready, which keeps start-up spikes out of the
    /// calculation.
    pub(super) fn group(&self, sample: Option<&Sample>, is_cpu: bool, settings: &Settings, now: Moment) -> Group {
        if self.deleting || self.phase == Phase::Ended {
            return Group::Ignored;
        }
        if self.phase == Phase::Pending {
            return Group::Unready;
        }
        let Some(sample) = sample else { return Group::Missing };
        if is_cpu && self.is_warming_up(sample, settings, now) { Group::Unready } else { Group::Ready }
    }

    /// Returns whether the CPU `sample` may include the pod's start-up.
    fn is_warming_up(&self, sample: &Sample, settings: &Settings, now: Moment) -> bool {
        let Some(ready) = self.ready else { return true };
        let Some(started) = self.started else { return true };
        let is_unready = ready.status == Some(false);
        if now < started + settings.cpu_initialization {
            let sample_began_before_ready = sample.at < ready.since + sample.window;
            return is_unready || sample_began_before_ready;
        }
        // An older pod is warming up only if it has never been ready. The condition keeps no history, so a pod counts
        // as never ready if its status last changed just after its start.
        let unchanged_since_start = ready.since < started + settings.initial_readiness_delay;
        is_unready && unchanged_since_start
    }

    /// Returns how much of `resource` the named container requests, or the whole pod if `container` is `None`.
    ///
    /// # Errors
    /// If the named container does not exist, or a container or the pod lacks the request that is needed.
    pub fn request(&self, resource: Resource, container: Option<&str>) -> Result<i64, String> {
        if let Some(name) = container {
            let container = self.running_containers().find(|container| *container.name == *name);
            let container = container.ok_or_else(|| format!("pod {} has no container {name}", self.name))?;
            return self.container_request(container, resource);
        }
        let has_pod_level_requests = self.requests != Quantities::default();
        if has_pod_level_requests {
            return self.pod_level_request(resource);
        }
        let mut sum: i64 = 0;
        for container in self.running_containers() {
            sum = sum.saturating_add(self.container_request(container, resource)?);
        }
        Ok(sum)
    }

    /// Returns the request that is set on the pod itself. If the pod sets only the other resource, this adds up the
    /// containers that have a request, and skips the rest.
    fn pod_level_request(&self, resource: Resource) -> Result<i64, String> {
        if let Some(request) = self.requests.get(resource) {
            return Ok(request);
        }
        let requests = self.running_containers().filter_map(|container| container.requests.get(resource));
        let sum = requests.reduce(i64::saturating_add);
        sum.ok_or_else(|| format!("pod {} has no {} request", self.name, resource.as_str()))
    }

    fn container_request(&self, container: &Container, resource: Resource) -> Result<i64, String> {
        container.requests.get(resource).ok_or_else(|| {
            format!("container {} of pod {} has no {} request", container.name, self.name, resource.as_str())
        })
    }

    /// Returns the containers that keep running after the pod has started.
    fn running_containers(&self) -> impl Iterator<Item = &Container> {
        self.containers.iter().filter(|container| container.kind != ContainerKind::Init)
    }
}

impl PodMetrics {
    /// Returns the usage of all containers, or `None` if there are none or any lacks a value.
    fn total_usage(&self, resource: Resource) -> Option<i64> {
        if self.containers.is_empty() {
            return None;
        }
        let mut sum: i64 = 0;
        for container in &self.containers {
            sum = sum.saturating_add(container.usage.get(resource)?);
        }
        Some(sum)
    }

    fn container_usage(&self, name: &str, resource: Resource) -> Result<i64, String> {
        let container = self.containers.iter().find(|container| *container.name == *name);
        let usage = container.and_then(|container| container.usage.get(resource));
        usage.ok_or_else(|| format!("the metrics of pod {} lack container {name}", self.name))
    }
}

/// Returns the usage of the named container in each pod, or of the whole pods if `container` is `None`.
///
/// Without `container`, a pod gets no sample if any of its containers lacks a value. With `container`, a missing value
/// is an error.
pub(super) fn samples(metrics: &[PodMetrics], resource: Resource, container: Option<&str>) -> Result<Samples, String> {
    let mut samples = Samples::new();
    for pod in metrics {
        let usage = match container {
            Some(name) => Some(pod.container_usage(name, resource)?),
            None => pod.total_usage(resource),
        };
        if let Some(value) = usage {
            samples.insert(pod.name.clone(), Sample { value, at: pod.at, window: pod.window });
        }
    }
    Ok(samples)
}
