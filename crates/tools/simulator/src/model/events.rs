//! The log of what happens to pods and nodes.

use std::fmt;
use std::time::Duration;

/// Events kept per run.
const EVENTS_MAX: usize = 100_000;

/// One change in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// Time since the beginning.
    pub at: Duration,
    pub kind: EventKind,
}

/// Pods and nodes are numbered from 1 in the order of their creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// The policy changed the count from the first number to the second.
    Scaled(u32, u32),
    /// The scheduler bound the pod to the node.
    PodBound(u32, u32),
    /// The pod takes requests.
    PodReady(u32),
    /// The pod takes no more requests.
    PodDeleted(u32),
    /// The Cluster Autoscaler grew the node group.
    NodesAdded {
        /// Its size before.
        from: u32,
        /// Its size after.
        to: u32,
        /// Pods without a node.
        pending: u32,
        /// Those for which the nodes that were already booting have no room.
        uncovered: u32,
    },
    NodeReady(u32),
    /// The node's pods would fit elsewhere.
    NodeUnneeded(u32),
    /// An unneeded node has lost that mark.
    NodeNeededAgain(u32),
    /// The node's pods are evicted.
    NodeDraining(u32),
    NodeRemoved(u32),
    /// Later events were not kept.
    Truncated,
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EventKind::Scaled(from, to) => write!(f, "replicas {from} -> {to}"),
            EventKind::PodBound(pod, node) => write!(f, "pod-{pod} bound to node-{node}"),
            EventKind::PodReady(pod) => write!(f, "pod-{pod} ready"),
            EventKind::PodDeleted(pod) => write!(f, "pod-{pod} deleted"),
            EventKind::NodesAdded { from, to, pending, .. } => {
                write!(f, "cluster autoscaler: node group {from} -> {to} for {pending} unschedulable pods")
            }
            EventKind::NodeReady(node) => write!(f, "node-{node} ready"),
            EventKind::NodeUnneeded(node) => write!(f, "node-{node} unneeded"),
            EventKind::NodeNeededAgain(node) => write!(f, "node-{node} needed again"),
            EventKind::NodeDraining(node) => write!(f, "node-{node} draining"),
            EventKind::NodeRemoved(node) => write!(f, "node-{node} removed"),
            EventKind::Truncated => write!(f, "events after the first {EVENTS_MAX} are left out"),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Events(pub(super) Vec<Event>);

impl Events {
    pub(super) fn push(&mut self, step: u64, kind: EventKind) {
        if self.0.len() <= EVENTS_MAX {
            let kind = if self.0.len() == EVENTS_MAX { EventKind::Truncated } else { kind };
            self.0.push(Event { at: super::elapsed(step), kind });
        }
    }
}
