//! Pods on nodes that are lost. Kubernetes would leave them for five minutes before it evicts them.

use super::Context;
use super::events::{EventReason, publish};
use super::plan::{Inputs, Plan, Write};
use crate::api::thousandths;
use crate::cluster::Name;
use crate::cluster::cache::{Entry, Key};
use crate::cluster::pod::PodInfo;
use k8s_openapi::api::core::v1::Node;
use kube::runtime::events::EventType;
use std::sync::Arc;
use std::time::Duration;

/// A sidecar reports every second.
const HEARD_WITHIN: Duration = Duration::from_secs(5);
/// A kubelet takes a pod on well within this time. Creation times are whole seconds.
const TAKEN_ON_WITHIN: Duration = Duration::from_secs(3);
/// Above this share of unreachable nodes, the control plane is more likely at fault. It is Kubernetes' own threshold.
const UNREACHABLE_SHARE_MAX: f64 = 0.55;

#[derive(PartialEq)]
pub(super) struct NodeInfo {
    pub(super) name: Name,
    /// Its kubelet has stopped reporting.
    is_unreachable: bool,
    /// In bytes.
    pub(super) allocatable_memory: u64,
}

impl Entry for NodeInfo {
    type Object = Node;

    fn new(name: Name, node: Node, _: Option<&NodeInfo>) -> NodeInfo {
        let memory =
            node.status.as_ref().and_then(|status| thousandths(&status.allocatable.as_ref()?.get("memory")?.0));
        let allocatable_memory = memory.unwrap_or(0).unsigned_abs() / 1000;
        let mut conditions = node.status.into_iter().flat_map(|status| status.conditions).flatten();
        let is_unreachable = conditions.any(|it| it.type_ == "Ready" && it.status == "Unknown");
        NodeInfo { name, is_unreachable, allocatable_memory }
    }

    fn keys(&self) -> Vec<Key> {
        self.is_unreachable.then(|| Key::new(())).into_iter().collect()
    }
}

/// A pod that is not ready, on a node that cannot change that.
#[derive(Clone)]
pub(super) struct Stranded {
    pub(super) pod: Arc<PodInfo>,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// Kubernetes reports the node as unreachable.
    Unreachable,
    /// The same, but the pod still reports, so the node has lost only the API server.
    CutOff,
    /// Most nodes are unreachable.
    Outage,
    /// One of our pods there is silent, and no kubelet has taken this pod on.
    Suspect,
}

pub(super) fn stranded(context: &Context, pods: &[Arc<PodInfo>]) -> Vec<Stranded> {
    let cause = |pod: &PodInfo| {
        let node = pod.node.as_ref().filter(|_| !pod.ready)?;
        let count = || context.nodes.names().len();
        if !context.nodes.get(&Name::new("", node.as_str()))?.is_unreachable {
            let suspects = pod.started.is_none().then(|| context.cluster.suspect_nodes())?;
            (suspects.contains(node) && suspects.len() < count()).then_some(Cause::Suspect)
        } else if context.nodes.find(Key::new(())).len() as f64 > UNREACHABLE_SHARE_MAX * count() as f64 {
            Some(Cause::Outage)
        } else if context.cluster.heard.get(&pod.name).is_some_and(|at| at.elapsed() < HEARD_WITHIN) {
            Some(Cause::CutOff)
        } else {
            Some(Cause::Unreachable)
        }
    };
    pods.iter().filter_map(|pod| Some(Stranded { cause: cause(pod)?, pod: pod.clone() })).collect()
}

/// A ReplicaSet replaces a pod as soon as its deletion begins. Other owners may wait until it is gone.
pub(super) fn is_replaceable(pod: &PodInfo) -> bool {
    pod.workload.as_ref().is_some_and(|(kind, _)| matches!(kind.as_str(), "Deployment" | "ReplicaSet"))
}

/// Why the pod is left where it is, if it is.
fn obstacle(inputs: &Inputs<'_>, Stranded { pod, cause }: &Stranded) -> Option<&'static str> {
    Some(match cause {
        _ if !is_replaceable(pod) => {
            "it is replaced only when the node returns, is deleted, or gets the taint node.kubernetes.io/out-of-service"
        }
        _ if pod.stays_on_node => "its tolerations keep it there",
        Cause::Outage => "so are most nodes, so no pod is replaced",
        Cause::CutOff if !inputs.pods.iter().any(|pod| pod.is_serving()) => "it still reports, and gets requests",
        _ => return None,
    })
}

/// Deletes the pods that can be replaced.
pub(super) fn plan(inputs: &Inputs<'_>) -> Plan {
    // Its replacement may have been scheduled to the same node.
    let was_tried = |pod: &PodInfo| {
        inputs.stranded.iter().any(|it| it.pod.terminating && it.pod.started.is_none() && it.pod.node == pod.node)
    };
    let is_due = |it: &&Stranded| {
        !it.pod.terminating
            && obstacle(inputs, it).is_none()
            && (it.cause != Cause::Suspect || (inputs.age(it.pod.created) >= TAKEN_ON_WITHIN && !was_tried(&it.pod)))
    };
    let mut plan = Plan::default();
    for Stranded { pod, .. } in inputs.stranded.iter().filter(is_due) {
        let note = format!("Replacing pod {}, whose node {} does not respond", pod.name.name, node_of(pod));
        plan.writes.push(Write::DeletePod(pod.name.clone(), pod.uid.clone()));
        plan.writes.push(publish(EventType::Warning, EventReason::PodReplaced, &note));
    }
    plan
}

/// What the workload waits for.
pub(super) fn problem(inputs: &Inputs<'_>) -> Option<String> {
    let counts = |it: &&Stranded| it.cause != Cause::Suspect && !(it.pod.terminating && is_replaceable(&it.pod));
    let stranded = inputs.stranded.iter().find(counts)?;
    let pod = &stranded.pod;
    let next = obstacle(inputs, stranded).unwrap_or("it is being replaced");
    Some(format!("node {} of pod {} is unreachable; {next}", node_of(pod), pod.name.name))
}

fn node_of(pod: &PodInfo) -> &str {
    pod.node.as_deref().unwrap_or_default()
}
