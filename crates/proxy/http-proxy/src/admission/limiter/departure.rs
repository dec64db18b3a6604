//! Tells a limiter what became of the slots that were waited for, so that it notices when they are wasted.

use super::{Limiter, Permit};
use model::moment::Moment;
use policy::admission::admit::Slot;
use runtime::clock;

/// The client of a request that has a slot, and had to wait for it. Dropping it, as a disconnect does, reports a
/// departure.
pub struct WaitingClient {
    /// `None` once the outcome is known.
    slot: Option<(Limiter, Slot)>,
    arrived: Moment,
    granted: Moment,
}

impl WaitingClient {
    pub fn new(permit: &Permit, arrived: Moment, granted: Moment) -> Box<WaitingClient> {
        Box::new(WaitingClient { slot: permit.slot.map(|slot| (permit.limiter.clone(), slot)), arrived, granted })
    }

    /// The client has stayed until the end of the app's response.
    pub fn served(&mut self) {
        if let Some((limiter, slot)) = self.slot.take() {
            limiter.update(|admission, _| admission.note_served(slot));
        }
    }

    pub(crate) fn left(&mut self) {
        if let Some((limiter, slot)) = self.slot.take() {
            limiter.update(|admission, _| admission.note_departure(slot, self.arrived, self.granted, clock::now()));
        }
    }

    /// The slot tells nothing, because the request has failed or returns to the queue.
    pub fn dismiss(&mut self) {
        self.slot = None;
    }
}

impl Drop for WaitingClient {
    fn drop(&mut self) {
        self.left();
    }
}
