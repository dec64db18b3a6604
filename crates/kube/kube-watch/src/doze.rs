//! What the autoscaler and the node agent share of a dozing pod. `controller::doze` drives it.
//!
//! All state is in one annotation of the pod, so that any leader can continue or undo a doze.

use input::printable;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::ObjectMeta;
use kube_api::names::DOZE_ANNOTATION;
use kube_api::pod::{PodSpec, PodStatus};
use kube_api::resource::thousandths;
use model::doze::Problems;
use policy::scaling::doze::mebibytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const CPU: &str = "cpu";
pub const MEMORY: &str = "memory";
/// Enough for a hundred containers.
const RECORD_BYTES_MAX: usize = 24 << 10;

/// CPU and memory requests, by container and resource.
pub type Requests = BTreeMap<String, BTreeMap<String, Quantity>>;

/// The annotation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// The pod's UID, so that a copy of the annotation in a template is ignored.
    pub uid: String,
    pub since: MicroTime,
    /// The requests to restore.
    pub original: Requests,
    /// The requests while the pod dozes, where they differ from the original ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lowered: Requests,
    /// When the agent was asked to page the pod out. It is `None` once that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reclaim: Option<MicroTime>,
    /// When the reclaim was last repeated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated: Option<MicroTime>,
    /// Bytes in memory before the reclaim and after the warm-up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<(u64, u64)>,
    /// The size of the node's swap, while the pod's anonymous memory is there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub swap: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub problems: Problems,
    /// The node has too many dozing pods, so this pod's service goes to zero.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub evicted: bool,
    /// When the pod woke. The record stays until the original requests are in force.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub woke: Option<MicroTime>,
    /// The requests cannot be restored, so another pod is to replace this one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    /// The pod's annotation against Karpenter's consolidation is ours, and goes with this record.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub do_not_disrupt: bool,
}

impl Record {
    pub fn new(uid: String, original: Requests, now: MicroTime) -> Record {
        Record {
            uid,
            since: now.clone(),
            original,
            lowered: Requests::new(),
            reclaim: Some(now),
            repeated: None,
            memory: None,
            swap: None,
            problems: Problems::new(),
            evicted: false,
            woke: None,
            replace: false,
            do_not_disrupt: false,
        }
    }

    pub fn read(meta: &ObjectMeta) -> Option<Record> {
        let text = meta.annotations.as_ref()?.get(DOZE_ANNOTATION).filter(|text| text.len() <= RECORD_BYTES_MAX)?;
        let mut record: Record = serde_json::from_str(text).ok()?;
        // Tenants can write the annotation, and operators' terminals show this text.
        record.problems = record.problems.iter().map(|(reason, text)| (printable(reason), printable(text))).collect();
        (Some(&record.uid) == meta.uid.as_ref()).then_some(record)
    }

    /// How far `requests` are below the original ones, in thousandths.
    pub fn given_back(&self, requests: &Requests, resource: &str) -> i64 {
        let amount = |of: &Requests, container| thousandths(&of.get(container)?.get(resource)?.0);
        let mut total = 0_i64;
        for container in self.original.keys() {
            if let (Some(original), Some(current)) = (amount(&self.original, container), amount(requests, container)) {
                total = total.saturating_add(original.saturating_sub(current));
            }
        }
        total.max(0)
    }

    /// Leaves the memory requests at their original values.
    pub fn keep_memory(&mut self, (reason, message): (String, String)) {
        for requests in self.lowered.values_mut() {
            requests.remove(MEMORY);
        }
        self.problems.insert(reason, message);
    }

    pub fn mebibytes(&self) -> Option<(u64, u64)> {
        self.memory.map(|(before, after)| (mebibytes(before), mebibytes(after)))
    }
}

/// What is kept of a pod with a [`Record`].
#[derive(Clone, Debug, PartialEq)]
pub struct Dozing {
    pub record: Record,
    /// The requests in its spec.
    pub requests: Requests,
    pub resize: Resize,
}

/// What the kubelet has made of the requests in a pod's spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resize {
    Done,
    InProgress,
    /// The node has no room now.
    Deferred,
    Infeasible,
}

impl Resize {
    fn of(requests: &Requests, status: &PodStatus) -> Resize {
        let mut conditions = status.conditions.iter().flatten().filter(|condition| condition.status == "True");
        if let Some(pending) = conditions.clone().find(|condition| condition.type_ == "PodResizePending") {
            return if pending.reason.as_deref() == Some("Infeasible") { Resize::Infeasible } else { Resize::Deferred };
        }
        let is_in_progress = conditions.any(|condition| condition.type_ == "PodResizeInProgress");
        if is_in_progress || differ(requests, &allocated(status)) { Resize::InProgress } else { Resize::Done }
    }
}

/// Returns the requests that are in force.
fn allocated(status: &PodStatus) -> Requests {
    let mut allocated = Requests::new();
    for container in status.container_statuses.iter().flatten() {
        // The kubelet's allocation is exact, whereas the runtime rounds the CPU request.
        if let Some(requests) = container.allocated_resources.clone().or_else(|| container.resources.clone()?.requests)
        {
            allocated.insert(container.name.clone(), requests);
        }
    }
    allocated
}

impl Dozing {
    pub fn new(meta: &ObjectMeta, spec: &PodSpec, status: &PodStatus) -> Option<Dozing> {
        let record = Record::read(meta)?;
        let requests = requests(spec);
        let resize = Resize::of(&requests, status);
        Some(Dozing { record, requests, resize })
    }

    /// Whether it dozes, and has not merely woken without its requests.
    pub fn is_dozing(&self) -> bool {
        self.record.woke.is_none()
    }
}

/// The CPU and memory requests of a pod's containers, other than our sidecar.
pub fn requests(spec: &PodSpec) -> Requests {
    let apps = spec.containers.iter().filter(|container| container.name != kube_api::names::SIDECAR);
    let with_requests = apps.filter_map(|container| {
        let mut requests = container.resources.clone()?.requests?;
        requests.retain(|resource, _| [CPU, MEMORY].contains(&resource.as_str()));
        Some((container.name.clone(), requests))
    });
    with_requests.collect()
}

/// Whether any request that both have differs. The API server may spell an amount otherwise than we did.
pub fn differ(one: &Requests, other: &Requests) -> bool {
    one.iter().any(|(container, requests)| {
        requests.iter().any(|(resource, own)| {
            let other = other.get(container).and_then(|requests| requests.get(resource));
            other.is_some_and(|other| thousandths(&other.0) != thousandths(&own.0))
        })
    })
}

/// What the agent says of one pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    /// Bytes in memory now, by container.
    pub usage: BTreeMap<String, u64>,
    pub processes: usize,
    /// The size of the node's swap.
    pub swap: u64,
    /// The kubelet has `LimitedSwap`, and so refuses a change of the memory request.
    pub has_swap_share: bool,
    /// The [`Record::reclaim`] that the following fields describe, once it has ended.
    pub reclaimed: Option<MicroTime>,
    pub before: u64,
    pub is_paged_out: bool,
    pub problems: Problems,
}

impl Report {
    pub fn total(&self) -> u64 {
        self.usage.values().fold(0, |sum, bytes| sum.saturating_add(*bytes))
    }
}
