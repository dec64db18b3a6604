//! Finds the pods on nodes that are lost.

use crate::context::Context;
use crate::inputs::{Cause, Stranded};
use crate::objects::unreachable_key;
use kube_api::name::Name;
use kube_watch::cluster::pod::PodInfo;
use std::sync::Arc;
use std::time::Duration;

/// A sidecar reports every second.
const HEARD_WITHIN: Duration = Duration::from_secs(5);
/// Above this share of unreachable nodes, the control plane is more likely at fault. It is Kubernetes' own threshold.
const UNREACHABLE_SHARE_MAX: f64 = 0.55;

pub(crate) fn among(context: &Context, pods: &[Arc<PodInfo>]) -> Vec<Stranded> {
    let unready = pods.iter().filter(|pod| !pod.ready);
    unready.filter_map(|pod| Some(Stranded { cause: cause(context, pod)?, pod: pod.clone() })).collect()
}

fn cause(context: &Context, pod: &PodInfo) -> Option<Cause> {
    let nodes = &context.caches.nodes;
    let node = pod.node.as_ref()?;
    if !nodes.get(&Name::new("", node.as_str()))?.is_unreachable {
        return (pod.started.is_none() && is_suspect(context, node)).then_some(Cause::Suspect);
    }
    if nodes.find(unreachable_key()).len() as f64 > UNREACHABLE_SHARE_MAX * nodes.names().len() as f64 {
        Some(Cause::Outage)
    } else if context.cluster.heard.get(&pod.name).is_some_and(|at| at.elapsed() < HEARD_WITHIN) {
        Some(Cause::CutOff)
    } else {
        Some(Cause::Unreachable)
    }
}

fn is_suspect(context: &Context, node: &String) -> bool {
    let suspects = context.cluster.suspect_nodes();
    suspects.contains(node) && suspects.len() < context.caches.nodes.names().len()
}

/// A ReplicaSet replaces a pod as soon as its deletion begins. Other owners may wait until it is gone.
pub fn is_replaceable(pod: &PodInfo) -> bool {
    pod.workload.as_ref().is_some_and(|(kind, _)| matches!(kind.as_str(), "Deployment" | "ReplicaSet"))
}
