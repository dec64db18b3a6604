//! Counts a waiting request against the limits on held requests and on their memory.

use crate::revision::Revision;
use http_proxy::admission::budget::Charge;
use http_proxy::body::held::HeldMemory;
use http_proxy::body::replay::ReplayBody;
use http_proxy::protocol::h1::Interim;

/// The parts of a request that take memory while it waits.
#[derive(Default)]
pub(super) struct Holding {
    pub(super) head_bytes: usize,
    pub(super) body: Option<ReplayBody>,
    pub(super) client: Option<Interim>,
}

/// A request's place among the held requests of all revisions.
pub(super) struct Place(Charge);

/// A place, and the memory of the request in it.
pub(super) struct Held {
    pub(super) memory: HeldMemory,
    _place: Charge,
}

impl Place {
    /// `None` if all places are taken.
    pub(super) fn take(revision: &Revision) -> Option<Place> {
        let mut place = Charge::new(revision.budgets.requests.clone());
        place.resize(1).then_some(Place(place))
    }

    /// `log_bytes` is the memory of the request's line for the access log.
    pub(super) fn hold(self, revision: &Revision, holding: Holding, log_bytes: usize) -> Held {
        let head_bytes = holding.head_bytes + log_bytes;
        let memory = HeldMemory::new(&revision.budgets.bytes, head_bytes, holding.body, holding.client);
        Held { memory, _place: self.0 }
    }
}
