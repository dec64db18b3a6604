//! The service's pods: their creation, scheduling, start and deletion.

use super::events::{EventKind, Events};
use super::nodes::Nodes;
use super::times::StartTimes;
use super::{BEGINS, STEPS, State, elapsed, steps};
use crate::scenario::{PODS_MAX, Scenario};
use model::moment::Moment;
use model::service::PodName;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// The age of the initial pods, which is beyond any initialisation period.
const INITIAL_AGE: Duration = Duration::from_secs(7 * 86_400);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Pending,
    Starting,
    Ready,
    Terminating,
}

#[derive(Debug)]
pub(super) struct Pod {
    number: u32,
    pub(super) name: PodName,
    pub(super) phase: Phase,
    /// When it entered its phase.
    pub(super) since: Moment,
    /// When it was bound, and when it is ready.
    pub(super) started: (Moment, Moment),
    node: Option<u32>,
    /// The step at which it stops starting or terminating.
    until: u64,
    /// The part of a step by which contention has delayed its start beyond `until`.
    delay: f64,
}

/// The pods in each phase.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) pending: u32,
    pub(super) starting: u32,
    pub(super) ready: u32,
    terminating: u32,
}

#[derive(Debug, Default)]
pub(super) struct Cluster {
    /// The current time.
    pub(super) step: u64,
    pub(super) starts: StartTimes,
    pod_stop: u64,
    /// The oldest first.
    pub(super) pods: Vec<Pod>,
    pub(super) counts: Counts,
    pub(super) nodes: Option<Nodes>,
    pub(super) events: Events,
    pub(super) wanted: u32,
    /// Whether the last pod is ordered to doze. It keeps its place on its node, so dozing saves no node-seconds.
    pub(super) dozes: bool,
    pub(super) peak: u32,
    pub(super) scale_changes: u32,
    pub(super) pod_starts: u32,
    /// Grows whenever a pod changes.
    pub(super) version: u64,
    created: u32,
    /// The earliest `until` of the pods.
    next: u64,
}

impl Cluster {
    pub(super) fn new(scenario: &Scenario) -> Cluster {
        let pods = &scenario.pods;
        let nodes = scenario.nodes.map(|group| Nodes::new(group, pods.cpu_request));
        let mut cluster = Cluster { pod_stop: steps(pods.stop.as_secs_f64()), nodes, ..Cluster::default() };
        cluster.scale(pods.initial, &[]);
        for pod in &mut cluster.pods {
            pod.started = (BEGINS - INITIAL_AGE, BEGINS - INITIAL_AGE);
        }
        Cluster {
            starts: StartTimes::new(scenario),
            events: Events::default(),
            scale_changes: 0,
            pod_starts: 0,
            ..cluster
        }
    }

    pub(super) fn now(&self) -> Moment {
        BEGINS + elapsed(self.step)
    }

    pub(super) fn state(&self, waiting: f64) -> State {
        let Counts { pending, starting, ready, terminating } = self.counts;
        let (ready_nodes, nodes) = self.nodes.as_ref().map_or((0, 0), Nodes::counts);
        State { wanted: self.wanted, pending, starting, ready, terminating, nodes, ready_nodes, waiting }
    }

    /// Creates or deletes pods. Pending pods go first, then those named, then starting ones, then
    /// the youngest.
    pub(super) fn scale(&mut self, wanted: u32, go_first: &[PodName]) {
        let before = self.wanted;
        let wanted = wanted.min(PODS_MAX);
        let now = self.now();
        if wanted == before {
            return;
        }
        self.events.push(self.step, EventKind::Scaled(before, wanted));
        self.wanted = wanted;
        self.peak = self.peak.max(wanted);
        self.scale_changes += 1;
        for _ in before..wanted {
            self.created += 1;
            let number = self.created;
            let name = format!("pod-{}", self.created).into();
            self.pods.push(Pod {
                number,
                name,
                phase: Phase::Pending,
                since: now,
                started: (now, now),
                node: None,
                until: 0,
                delay: 0.0,
            });
        }
        let named: HashSet<&PodName> = go_first.iter().collect();
        let mut staying: Vec<&mut Pod> = self.pods.iter_mut().filter(|pod| pod.phase != Phase::Terminating).collect();
        staying.sort_by_key(|pod| {
            (pod.phase == Phase::Pending, named.contains(&pod.name), pod.phase == Phase::Starting, pod.number)
        });
        for pod in staying.into_iter().skip(wanted as usize).rev() {
            self.events.push(self.step, EventKind::PodDeleted(pod.number));
            pod.until = self.step + if pod.phase == Phase::Pending { 0 } else { self.pod_stop };
            pod.phase = Phase::Terminating;
            pod.since = now;
        }
        self.update();
    }

    /// Delays the pods that start on a node by as much as they want more CPU than it has. Both are millicores.
    pub(super) fn share_cpu(&mut self, per_start: i64, per_node: i64) {
        if per_start == 0 || self.counts.starting == 0 {
            return;
        }
        let mut starting: HashMap<Option<u32>, f64> = HashMap::new();
        self.pods
            .iter()
            .filter(|pod| pod.phase == Phase::Starting)
            .for_each(|pod| *starting.entry(pod.node).or_default() += 1.0);
        for pod in self.pods.iter_mut().filter(|pod| pod.phase == Phase::Starting) {
            pod.delay += 1.0 - (per_node as f64 / (starting[&pod.node] * per_start as f64)).min(1.0);
            if pod.delay >= 1.0 {
                pod.delay -= 1.0;
                pod.until += 1;
                pod.started.1 = pod.started.1 + elapsed(1);
            }
        }
    }

    /// Makes started pods ready and removes terminated ones.
    pub(super) fn advance_pods(&mut self) {
        if self.next <= self.step {
            self.update();
        }
    }

    /// Makes booted nodes ready and schedules pending pods on them.
    pub(super) fn boot_nodes(&mut self) {
        if self.nodes.as_mut().is_some_and(|nodes| nodes.boot(self.step / STEPS, &mut self.events)) {
            self.update();
        }
    }

    /// Removes drained nodes and runs the Cluster Autoscaler's scan, if one is due.
    pub(super) fn autoscale_nodes(&mut self) {
        let Some(nodes) = &mut self.nodes else { return };
        let Some(drained) = nodes.autoscale(self.step / STEPS, self.counts.pending, &mut self.events) else { return };
        let now = self.now();
        for pod in self.pods.iter_mut().filter(|pod| pod.node == Some(drained)) {
            pod.node = None;
            if pod.phase != Phase::Terminating {
                pod.phase = Phase::Pending;
                pod.since = now;
            }
        }
        self.update();
    }

    fn update(&mut self) {
        let step = self.step;
        let now = self.now();
        for pod in self.pods.extract_if(.., |pod| pod.phase == Phase::Terminating && pod.until <= step) {
            if let (Some(nodes), Some(node)) = (&mut self.nodes, pod.node) {
                nodes.release(node);
            }
        }
        self.schedule();
        self.counts = Counts::default();
        self.next = u64::MAX;
        self.version += 1;
        for pod in &mut self.pods {
            if pod.phase == Phase::Starting && pod.until <= step {
                pod.phase = Phase::Ready;
                pod.since = now;
                self.events.push(step, EventKind::PodReady(pod.number));
            }
            *match pod.phase {
                Phase::Pending => &mut self.counts.pending,
                Phase::Starting => &mut self.counts.starting,
                Phase::Ready => &mut self.counts.ready,
                Phase::Terminating => &mut self.counts.terminating,
            } += 1;
            if matches!(pod.phase, Phase::Starting | Phase::Terminating) {
                self.next = self.next.min(pod.until);
            }
        }
    }

    fn schedule(&mut self) {
        let now = self.now();
        for pod in self.pods.iter_mut().filter(|pod| pod.phase == Phase::Pending) {
            if let Some(nodes) = &mut self.nodes {
                let Some(node) = nodes.bind() else { return };
                pod.node = Some(node);
                self.events.push(self.step, EventKind::PodBound(pod.number, node));
            }
            pod.phase = Phase::Starting;
            pod.until = self.starts.ready_at(self.step);
            pod.started = (now, now + elapsed(pod.until - self.step));
            self.pod_starts += 1;
        }
    }
}
