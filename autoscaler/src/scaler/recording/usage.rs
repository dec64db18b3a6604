//! The recorded form of a usage reading.
//!
//! Times are Unix nanoseconds, and durations are nanoseconds.

use super::number::nanos;
use model::moment::Moment;
use policy::hpa::{Container, ContainerKind, ContainerUsage, Phase, Pod, PodMetrics, Quantities, Readiness};
use policy::signal::Usage;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// [`Quantities`] as an array: CPU and memory, each in thousandths of its unit.
type Amounts = (Option<i64>, Option<i64>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordedUsage {
    pods: Vec<RecordedPod>,
    metrics: Vec<RecordedMetrics>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedPod {
    name: Arc<str>,
    #[serde(with = "PhaseName")]
    phase: Phase,
    deleting: bool,
    started: Option<i64>,
    /// The status of the pod's Ready condition, and the time of its last transition.
    ready: Option<(Option<bool>, i64)>,
    containers: Vec<RecordedContainer>,
    /// The resource requests of the pod as a whole.
    requests: Amounts,
}

/// A [`Container`] as an array: its name, its kind and its resource requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct RecordedContainer(Arc<str>, #[serde(with = "KindName")] ContainerKind, Amounts);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedMetrics {
    name: Arc<str>,
    at: i64,
    window: u64,
    /// The name and the usage of each container.
    containers: Vec<(Arc<str>, Amounts)>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Phase", rename_all = "kebab-case")]
enum PhaseName {
    Pending,
    Running,
    Ended,
    Unknown,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "ContainerKind", rename_all = "kebab-case")]
enum KindName {
    App,
    Sidecar,
    Init,
}

impl RecordedUsage {
    pub(super) fn of(usage: Arc<Usage>) -> RecordedUsage {
        RecordedUsage {
            pods: usage.pods.iter().map(RecordedPod::of).collect(),
            metrics: usage.metrics.iter().map(RecordedMetrics::of).collect(),
        }
    }

    pub(super) fn usage(self) -> Arc<Usage> {
        Arc::new(Usage {
            pods: self.pods.into_iter().map(RecordedPod::pod).collect(),
            metrics: self.metrics.into_iter().map(RecordedMetrics::metrics).collect(),
        })
    }
}

impl RecordedPod {
    fn of(pod: &Pod) -> RecordedPod {
        RecordedPod {
            name: pod.name.clone(),
            phase: pod.phase,
            deleting: pod.deleting,
            started: pod.started.map(Moment::unix_nanos),
            ready: pod.ready.map(|ready| (ready.status, ready.since.unix_nanos())),
            containers: pod.containers.iter().map(RecordedContainer::of).collect(),
            requests: amounts(pod.requests),
        }
    }

    fn pod(self) -> Pod {
        Pod {
            name: self.name,
            phase: self.phase,
            deleting: self.deleting,
            started: self.started.map(Moment::from_unix_nanos),
            ready: self.ready.map(|(status, since)| Readiness { status, since: Moment::from_unix_nanos(since) }),
            containers: self.containers.into_iter().map(RecordedContainer::container).collect(),
            requests: quantities(self.requests),
        }
    }
}

impl RecordedContainer {
    fn of(container: &Container) -> RecordedContainer {
        RecordedContainer(container.name.clone(), container.kind, amounts(container.requests))
    }

    fn container(self) -> Container {
        let RecordedContainer(name, kind, requests) = self;
        Container { name, kind, requests: quantities(requests) }
    }
}

impl RecordedMetrics {
    fn of(metrics: &PodMetrics) -> RecordedMetrics {
        let containers = metrics.containers.iter().map(|container| (container.name.clone(), amounts(container.usage)));
        RecordedMetrics {
            name: metrics.name.clone(),
            at: metrics.at.unix_nanos(),
            window: nanos(metrics.window),
            containers: containers.collect(),
        }
    }

    fn metrics(self) -> PodMetrics {
        let containers =
            self.containers.into_iter().map(|(name, usage)| ContainerUsage { name, usage: quantities(usage) });
        PodMetrics {
            name: self.name,
            at: Moment::from_unix_nanos(self.at),
            window: Duration::from_nanos(self.window),
            containers: containers.collect(),
        }
    }
}

fn amounts(Quantities { cpu, memory }: Quantities) -> Amounts {
    (cpu, memory)
}

fn quantities((cpu, memory): Amounts) -> Quantities {
    Quantities { cpu, memory }
}
