//! The results of a run.

use super::STEPS;
use super::cluster::Cluster;
use super::events::Event;
use super::queue::EPSILON;
use super::waits::Waits;
use serde::Serialize;

#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The totals.
    pub summary: Summary,
    /// The state at the end of each second, with the most requests that waited during it.
    pub timeline: Vec<State>,
    /// The changes in the cluster, in order.
    pub(crate) events: Vec<Event>,
    /// The lines of the recording, if one was requested.
    pub recording: Vec<u8>,
}

/// The pods, nodes and waiting requests at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct State {
    /// Pods that the policy has ordered.
    pub wanted: u32,
    /// Pods without a node.
    pub pending: u32,
    pub starting: u32,
    /// Pods that take requests.
    pub ready: u32,
    /// Deleted pods that are not gone yet.
    pub(crate) terminating: u32,
    /// All nodes.
    pub nodes: u32,
    /// Nodes that have booted, including draining ones.
    pub ready_nodes: u32,
    /// Requests that wait for a pod, a slot or one of the app's workers.
    pub waiting: f64,
}

/// The totals of a run. The field names are the keys of `--json`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Summary {
    /// Time of starting, ready and terminating pods.
    pub pod_seconds: f64,
    /// Time of ready pods.
    pub ready_pod_seconds: f64,
    /// Time of pods without a node.
    pub pending_pod_seconds: f64,
    /// Time of all nodes, including booting ones; `None` without nodes.
    pub node_seconds: Option<f64>,
    /// Time of nodes that have booted.
    pub ready_node_seconds: Option<f64>,
    pub peak_pods: u32,
    pub peak_nodes: Option<u32>,
    /// Changes of the ordered count.
    pub scale_changes: u32,
    pub pod_starts: u32,
    /// Times that requests had to wait for a first ready pod.
    pub cold_starts: u32,
    /// Requests that arrived.
    pub requests: f64,
    pub waited_requests: f64,
    /// Requests beyond the wait limit or the queue's size.
    pub rejected_requests: f64,
    /// The sum of all waits.
    pub wait_seconds: f64,
    /// The mean wait, over all requests that the queue accepted.
    pub wait_mean_seconds: f64,
    /// The wait that 99 % of them did not exceed.
    pub wait_p99_seconds: f64,
    pub wait_max_seconds: f64,
}

/// Sums over the steps so far.
#[derive(Debug, Default)]
pub(super) struct Totals {
    pods: u64,
    ready_pods: u64,
    pending_pods: u64,
    nodes: u64,
    ready_nodes: u64,
    peak_nodes: u32,
    cold_starts: u32,
    in_cold_start: bool,
    /// The most waiting requests in the current second.
    waiting: f64,
    pub(super) timeline: Vec<State>,
}

impl Totals {
    pub(super) fn add(&mut self, state: State, second_ends: bool) {
        self.pods += u64::from(state.starting + state.ready + state.terminating);
        self.ready_pods += u64::from(state.ready);
        self.pending_pods += u64::from(state.pending);
        self.nodes += u64::from(state.nodes);
        self.ready_nodes += u64::from(state.ready_nodes);
        self.peak_nodes = self.peak_nodes.max(state.nodes);
        let in_cold_start = state.ready == 0 && (self.in_cold_start || state.waiting > EPSILON);
        self.cold_starts += u32::from(in_cold_start && !self.in_cold_start);
        self.in_cold_start = in_cold_start;
        self.waiting = self.waiting.max(state.waiting);
        if second_ends {
            self.timeline.push(State { waiting: std::mem::take(&mut self.waiting), ..state });
        }
    }

    pub(super) fn summary(&self, cluster: &Cluster, waits: &Waits) -> Summary {
        let seconds = |steps: u64| steps as f64 / STEPS as f64;
        let has_nodes = cluster.nodes.is_some();
        Summary {
            pod_seconds: seconds(self.pods),
            ready_pod_seconds: seconds(self.ready_pods),
            pending_pod_seconds: seconds(self.pending_pods),
            node_seconds: has_nodes.then_some(seconds(self.nodes)),
            ready_node_seconds: has_nodes.then_some(seconds(self.ready_nodes)),
            peak_pods: cluster.peak,
            peak_nodes: has_nodes.then_some(self.peak_nodes),
            scale_changes: cluster.scale_changes,
            pod_starts: cluster.pod_starts,
            cold_starts: self.cold_starts,
            requests: rounded(waits.arrived),
            waited_requests: rounded(waits.waited()),
            rejected_requests: rounded(waits.rejected),
            wait_seconds: rounded(waits.total()),
            wait_mean_seconds: rounded(waits.mean()),
            wait_p99_seconds: waits.p99(),
            wait_max_seconds: waits.max(),
        }
    }
}

/// Four decimals. Adding zero turns the `-0.0` of an empty sum into `0.0`.
fn rounded(value: f64) -> f64 {
    (value * 1e4).round() / 1e4 + 0.0
}
