//! Tracks probes in flight.

use super::{Probe, ProbeId, Subject};
use crate::discovery::backends::Destination;
use model::moment::Moment;
use std::collections::{BTreeMap, VecDeque};

/// Probes that are in flight or waiting to be sent.
#[derive(Debug, Default)]
pub(super) struct InFlight {
    next_id: u64,
    probes: BTreeMap<ProbeId, Pending>,
    to_send: VecDeque<ProbeId>,
}

/// A probe without a result yet. Its deadline is set when it is sent.
#[derive(Debug)]
struct Pending {
    to: Destination,
    subject: Subject,
    deadline: Option<Moment>,
}

impl InFlight {
    /// Queues a probe for sending.
    pub(super) fn start(&mut self, to: Destination, subject: Subject) -> ProbeId {
        let id = ProbeId(self.next_id);
        self.next_id += 1;
        self.probes.insert(id, Pending { to, subject, deadline: None });
        self.to_send.push_back(id);
        id
    }

    /// Returns the next probe to send and sets its deadline. Skips cancelled probes.
    pub(super) fn next(&mut self, deadline: Moment) -> Option<Probe> {
        while let Some(id) = self.to_send.pop_front() {
            if let Some(probe) = self.probes.get_mut(&id) {
                probe.deadline = Some(deadline);
                return Some(Probe { id, to: probe.to.clone(), subject: probe.subject, deadline });
            }
        }
        None
    }

    pub(super) fn has_next(&self) -> bool {
        self.to_send.iter().any(|id| self.probes.contains_key(id))
    }

    /// Removes a probe and returns its target.
    pub(super) fn take(&mut self, id: ProbeId) -> Option<(Destination, Subject)> {
        self.probes.remove(&id).map(|probe| (probe.to, probe.subject))
    }

    /// Cancels all probes, so that their results are ignored.
    pub(super) fn clear(&mut self) {
        self.probes.clear();
        self.to_send.clear();
    }

    /// Returns the probes whose deadline has passed.
    pub(super) fn expired(&self, now: Moment) -> Vec<ProbeId> {
        let late = self.probes.iter().filter(|(_, probe)| probe.deadline.is_some_and(|deadline| deadline <= now));
        late.map(|(id, _)| *id).collect()
    }

    pub(super) fn first_deadline(&self) -> Option<Moment> {
        self.probes.values().filter_map(|probe| probe.deadline).min()
    }

    pub(super) fn len(&self) -> usize {
        self.probes.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.probes.is_empty()
    }
}
