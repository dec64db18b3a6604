//! One proxy's queue and slots: the activator's, or a sidecar's.

use policy::admission::admit::{Admission, Bounds, Slot, Ticket};
use policy::admission::list::Key;
use policy::admission::pick::Rule;
use std::collections::BTreeMap;

/// The index of the activator's gate.
pub(super) const ACTIVATOR: usize = 0;

pub(super) struct Gate {
    pub(super) admission: Admission,
    pub(super) queued: BTreeMap<Ticket, Key>,
    pub(super) woken: Vec<Ticket>,
}

impl Gate {
    pub(super) fn new(waiting_max: usize, rule: Rule) -> Gate {
        let admission = Admission::new(Bounds { waiting_max, places_max: usize::MAX }, rule);
        Gate { admission, queued: BTreeMap::new(), woken: Vec::new() }
    }
}

/// A request's way through one gate.
#[derive(Clone, Copy)]
pub(super) struct Passage {
    pub(super) gate: usize,
    pub(super) arrived: f64,
    pub(super) place: Place,
    /// When it got its slot, if it had to wait for it.
    pub(super) granted: Option<f64>,
}

#[derive(Clone, Copy)]
pub(super) enum Place {
    Queued(Ticket),
    Running(Slot),
    Left,
}
