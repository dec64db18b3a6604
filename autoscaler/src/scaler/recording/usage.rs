//! The recorded form of a usage reading.
//!
//! Times are nanoseconds since 1970, and durations nanoseconds.

use super::number::nanos;
use model::moment::Moment;
use policy::hpa::{Container, ContainerKind, ContainerUsage, Phase, Pod, PodMetrics, Quantities, Readiness};
use policy::signal::Usage;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// CPU and memory, in thousandths.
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
    /// Status and last transition.
    ready: Option<(Option<bool>, i64)>,
    containers: Vec<RecordedContainer>,
    requests: Amounts,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct RecordedContainer(Arc<str>, #[serde(with = "KindName")] ContainerKind, Amounts);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedMetrics {
    name: Arc<str>,
    at: i64,
    window: u64,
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
        let amounts = |Quantities { cpu, memory }| (cpu, memory);
        let container = |of: &Container| RecordedContainer(of.name.clone(), of.kind, amounts(of.requests));
        let pod = |pod: &Pod| RecordedPod {
            name: pod.name.clone(),
            phase: pod.phase,
            deleting: pod.deleting,
            started: pod.started.map(Moment::unix_nanos),
            ready: pod.ready.map(|ready| (ready.status, ready.since.unix_nanos())),
            containers: pod.containers.iter().map(container).collect(),
            requests: amounts(pod.requests),
        };
        let metrics = |pod: &PodMetrics| RecordedMetrics {
            name: pod.name.clone(),
            at: pod.at.unix_nanos(),
            window: nanos(pod.window),
            containers: pod.containers.iter().map(|of| (of.name.clone(), amounts(of.usage))).collect(),
        };
        RecordedUsage {
            pods: usage.pods.iter().map(pod).collect(),
            metrics: usage.metrics.iter().map(metrics).collect(),
        }
    }

    pub(super) fn usage(self) -> Arc<Usage> {
        let moment = Moment::from_unix_nanos;
        let quantities = |(cpu, memory)| Quantities { cpu, memory };
        let container =
            |RecordedContainer(name, kind, requests)| Container { name, kind, requests: quantities(requests) };
        let used = |(name, usage)| ContainerUsage { name, usage: quantities(usage) };
        let pod = |pod: RecordedPod| Pod {
            name: pod.name,
            phase: pod.phase,
            deleting: pod.deleting,
            started: pod.started.map(moment),
            ready: pod.ready.map(|(status, since)| Readiness { status, since: moment(since) }),
            containers: pod.containers.into_iter().map(container).collect(),
            requests: quantities(pod.requests),
        };
        let metrics = |pod: RecordedMetrics| PodMetrics {
            name: pod.name,
            at: moment(pod.at),
            window: Duration::from_nanos(pod.window),
            containers: pod.containers.into_iter().map(used).collect(),
        };
        let pods = self.pods.into_iter().map(pod).collect();
        Arc::new(Usage { pods, metrics: self.metrics.into_iter().map(metrics).collect() })
    }
}
