//! Tracks probes in flight.

use super::{Probe, ProbeId, Subject};
use crate::backends::Destination;
use model::moment::Moment;
use std::collections::{BTreeMap, VecDeque};

/// Probes that are in flight or waiting to be sent.
#[derive(Debug, Default)]
pub(super) struct InFlight {
    next_id: u64,
    open: BTreeMap<ProbeId, Open>,
    to_send: VecDeque<ProbeId>,
}

/// A probe. Its deadline is set when it is sent.
#[derive(Debug)]
struct Open {
    to: Destination,
    subject: Subject,
    deadline: Option<Moment>,
}

impl InFlight {
    pub(super) fn start(&mut self, to: Destination, subject: Subject) -> ProbeId {
        let id = ProbeId(self.next_id);
        self.next_id += 1;
        self.open.insert(id, Open { to, subject, deadline: None });
        self.to_send.push_back(id);
        id
    }

    /// Returns the next probe to send and sets its deadline. Skips cancelled probes.
    pub(super) fn next(&mut self, deadline: Moment) -> Option<Probe> {
        while let Some(id) = self.to_send.pop_front() {
            if let Some(open) = self.open.get_mut(&id) {
                open.deadline = Some(deadline);
                return Some(Probe { id, to: open.to.clone(), subject: open.subject, deadline });
            }
        }
        None
    }

    pub(super) fn has_next(&self) -> bool {
        self.to_send.iter().any(|id| self.open.contains_key(id))
    }

    /// Removes a probe and returns its target.
    pub(super) fn take(&mut self, id: ProbeId) -> Option<(Destination, Subject)> {
        self.open.remove(&id).map(|open| (open.to, open.subject))
    }

    /// Cancels all probes, so that their results are ignored.
    pub(super) fn clear(&mut self) {
        self.open.clear();
        self.to_send.clear();
    }

    pub(super) fn expired(&self, now: Moment) -> Vec<ProbeId> {
        let late = self.open.iter().filter(|(_, open)| open.deadline.is_some_and(|deadline| deadline <= now));
        late.map(|(id, _)| *id).collect()
    }

    pub(super) fn first_deadline(&self) -> Option<Moment> {
        self.open.values().filter_map(|open| open.deadline).min()
    }

    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }
}
