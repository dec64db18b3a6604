//! Pods, their resource requests and their usage samples.

use super::Settings;
use model::moment::Moment;
use model::world::PodName;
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
    /// The name in the API.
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
    /// Whether it has a deletion timestamp.
    pub deleting: bool,
    /// `status.startTime`.
    pub started: Option<Moment>,
    /// The `Ready` condition, if it has one.
    pub ready: Option<Readiness>,
    /// Its containers, including init containers.
    pub containers: Vec<Container>,
    /// Requests set on the pod itself.
    pub requests: Quantities,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Not scheduled yet, or its containers are being created.
    Pending,
    Running,
    /// Succeeded or Failed.
    Ended,
    /// Its node does not report.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Readiness {
    /// Its status; `None` for `Unknown`.
    pub status: Option<bool>,
    /// Its last transition.
    pub since: Moment,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// The name, which is unique within the pod.
    pub name: Arc<str>,
    /// When it runs.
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

pub type Samples = BTreeMap<PodName, Sample>;

/// How a pod enters a calculation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Group {
    Ignored,
    Unready,
    Missing,
    Ready,
}

/// How many pods are running and ready, including those being deleted; `None` without any pod.
pub fn ready_count(pods: &[Pod]) -> Option<i32> {
    let is_ready =
        |pod: &&Pod| pod.phase == Phase::Running && pod.ready.is_some_and(|ready| ready.status == Some(true));
    (!pods.is_empty()).then(|| i32::try_from(pods.iter().filter(is_ready).count()).unwrap_or(i32::MAX))
}

impl Pod {
    /// `is_cpu` enables the readiness rules, which keep start-up spikes out of the calculation.
    pub(super) fn group(&self, sample: Option<&Sample>, is_cpu: bool, settings: &Settings, now: Moment) -> Group {
        match (self.phase, sample) {
            _ if self.deleting => Group::Ignored,
            (Phase::Ended, _) => Group::Ignored,
            (Phase::Pending, _) => Group::Unready,
            (_, None) => Group::Missing,
            (_, Some(sample)) if is_cpu && self.is_warming_up(sample, settings, now) => Group::Unready,
            _ => Group::Ready,
        }
    }

    fn is_warming_up(&self, sample: &Sample, settings: &Settings, now: Moment) -> bool {
        let (Some(ready), Some(started)) = (self.ready, self.started) else { return true };
        let unready = ready.status == Some(false);
        if now < started + settings.cpu_initialization {
            unready || sample.at < ready.since + sample.window
        } else {
            unready && ready.since < started + settings.initial_readiness_delay
        }
    }

    /// The request of the whole pod, or of the named container.
    ///
    /// # Errors
    /// If a container that counts has no request, or the named one does not exist.
    pub fn request(&self, resource: Resource, container: Option<&str>) -> Result<i64, String> {
        let pod = &self.name;
        let name = resource.as_str();
        let mut running = self.containers.iter().filter(|container| container.kind != ContainerKind::Init);
        let request = |of: &Container| {
            of.requests.get(resource).ok_or_else(|| format!("container {} of pod {pod} has no {name} request", of.name))
        };
        if let Some(container) = container {
            let found = running.find(|of| *of.name == *container);
            return request(found.ok_or_else(|| format!("pod {pod} has no container {container}"))?);
        }
        if self.requests == Quantities::default() {
            return running.try_fold(0, |sum: i64, of| Ok(sum.saturating_add(request(of)?)));
        }
        let of_containers = || running.filter_map(|of| of.requests.get(resource)).reduce(i64::saturating_add);
        self.requests.get(resource).or_else(of_containers).ok_or_else(|| format!("pod {pod} has no {name} request"))
    }
}

/// The usage of whole pods, or of the named container in each. A pod with an incomplete entry gets
/// no sample.
pub(super) fn samples(metrics: &[PodMetrics], resource: Resource, container: Option<&str>) -> Result<Samples, String> {
    let mut samples = Samples::new();
    for pod in metrics {
        let value = match container {
            Some(name) => {
                let found = pod.containers.iter().find(|of| *of.name == *name).and_then(|of| of.usage.get(resource));
                Some(found.ok_or_else(|| format!("the metrics of pod {} lack container {name}", pod.name))?)
            }
            None if pod.containers.is_empty() => None,
            None => pod.containers.iter().try_fold(0, |sum: i64, of| Some(sum.saturating_add(of.usage.get(resource)?))),
        };
        samples.extend(value.map(|value| (pod.name.clone(), Sample { value, at: pod.at, window: pod.window })));
    }
    Ok(samples)
}
