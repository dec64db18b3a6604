//! One group of equal nodes, and the Cluster Autoscaler's loop over it. Times are whole seconds.

use super::STEPS;
use super::events::{EventKind, Events};
use crate::scenario::NodeGroup;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Booting { until: u64 },
    Ready,
    Draining { until: u64 },
}

#[derive(Debug)]
struct Node {
    number: u32,
    phase: Phase,
    pods: u32,
    unneeded_since: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Nodes {
    group: NodeGroup,
    /// Millicores of a pod, and the pods that fit on a node.
    request: i64,
    slots: u32,
    /// Sorted by number.
    nodes: Vec<Node>,
    created: u32,
    booting: u32,
    last_addition: Option<u64>,
}

impl Nodes {
    pub(super) fn new(group: NodeGroup, request: i64) -> Nodes {
        let slots = (group.cpu / request.max(1)) as u32;
        let mut nodes = Nodes { group, request, slots, nodes: Vec::new(), created: 0, booting: 0, last_addition: None };
        nodes.create(group.initial, Phase::Ready);
        nodes
    }

    /// The nodes that have booted, including draining ones, and all nodes.
    pub(super) fn counts(&self) -> (u32, u32) {
        let all = self.nodes.len() as u32;
        (all - self.booting, all)
    }

    /// Takes a slot on the emptiest node, and of equal ones on the first.
    pub(super) fn bind(&mut self) -> Option<u32> {
        let open = self.nodes.iter_mut().filter(|node| node.phase == Phase::Ready && node.pods < self.slots);
        let node = open.min_by_key(|node| node.pods)?;
        node.pods += 1;
        Some(node.number)
    }

    pub(super) fn release(&mut self, number: u32) {
        if let Ok(index) = self.nodes.binary_search_by_key(&number, |node| node.number) {
            self.nodes[index].pods -= 1;
        }
    }

    /// Returns whether a node became ready.
    pub(super) fn boot(&mut self, now: u64, events: &mut Events) -> bool {
        let before = self.booting;
        for node in self.nodes.iter_mut().filter(|node| matches!(node.phase, Phase::Booting { until } if until <= now))
        {
            node.phase = Phase::Ready;
            self.booting -= 1;
            events.push(now * STEPS, EventKind::NodeReady(node.number));
        }
        self.booting != before
    }

    /// Removes drained nodes, and scans if it is time. Returns the node whose pods must move.
    pub(super) fn autoscale(&mut self, now: u64, pending: u32, events: &mut Events) -> Option<u32> {
        for node in self.nodes.extract_if(.., |node| matches!(node.phase, Phase::Draining { until } if until <= now)) {
            events.push(now * STEPS, EventKind::NodeRemoved(node.number));
        }
        if now == 0 || !now.is_multiple_of(self.group.scan_interval.as_secs()) {
            return None;
        }
        self.scale_up(now, pending, events);
        self.mark_unneeded(now, pending, events);
        let may_drain = self.last_addition.is_none_or(|at| now - at > self.group.delay_after_add.as_secs());
        if may_drain { self.drain(now, events) } else { None }
    }

    fn create(&mut self, count: u32, phase: Phase) {
        let numbers = self.created + 1..=self.created + count;
        self.nodes.extend(numbers.map(|number| Node { number, phase, pods: 0, unneeded_since: None }));
        self.created += count;
    }

    fn scale_up(&mut self, now: u64, pending: u32, events: &mut Events) {
        let uncovered = pending.saturating_sub(self.booting.saturating_mul(self.slots));
        let from = self.nodes.len() as u32;
        // A pod that fits on no node never causes one.
        let needed = if self.slots == 0 { 0 } else { uncovered.div_ceil(self.slots) };
        let added = needed.min(self.group.max.saturating_sub(from));
        if added > 0 {
            self.create(added, Phase::Booting { until: now + self.group.boot.as_secs() });
            self.booting += added;
            self.last_addition = Some(now);
            events.push(now * STEPS, EventKind::NodesAdded { from, to: from + added, pending, uncovered });
        }
    }

    /// Each node's mark changes the room that the following nodes can count on.
    fn mark_unneeded(&mut self, now: u64, pending: u32, events: &mut Events) {
        let slots = self.slots;
        let offers = |node: &Node| if node.unneeded_since.is_none() { u64::from(slots - node.pods) } else { 0 };
        let mut room: u64 = self.nodes.iter().filter(|node| node.phase == Phase::Ready).map(offers).sum();
        for node in self.nodes.iter_mut().filter(|node| node.phase == Phase::Ready) {
            room -= offers(node);
            let utilization = (i64::from(node.pods) * self.request) as f64 / self.group.cpu as f64;
            if utilization >= self.group.utilization_threshold || pending > 0 || u64::from(node.pods) > room {
                if node.unneeded_since.take().is_some() {
                    events.push(now * STEPS, EventKind::NodeNeededAgain(node.number));
                }
            } else if node.unneeded_since.is_none() {
                node.unneeded_since = Some(now);
                events.push(now * STEPS, EventKind::NodeUnneeded(node.number));
            }
            room += offers(node);
        }
    }

    /// Drains any number of empty nodes, up to the first that has pods.
    fn drain(&mut self, now: u64, events: &mut Events) -> Option<u32> {
        let staying = self.nodes.iter().filter(|node| !matches!(node.phase, Phase::Draining { .. })).count();
        let is_due =
            |node: &&mut Node| node.unneeded_since.is_some_and(|at| now - at > self.group.unneeded_time.as_secs());
        for node in self.nodes.iter_mut().filter(is_due).take(staying.saturating_sub(self.group.min as usize)) {
            node.phase = Phase::Draining { until: now + self.group.delete_delay.as_secs() };
            node.unneeded_since = None;
            events.push(now * STEPS, EventKind::NodeDraining(node.number));
            if std::mem::take(&mut node.pods) > 0 {
                return Some(node.number);
            }
        }
        None
    }
}
