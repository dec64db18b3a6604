//! Counts a waiting request against the limits on held requests and on their memory.

use crate::revision::Revision;
use http_proxy::admission::budget::Charge;
use http_proxy::body::held::HeldMemory;
use http_proxy::body::replay::ReplayBody;
use http_proxy::protocol::h1::Interim;

/// The parts of a request that take memory while it waits.
pub(super) struct HeldParts {
    /// The head, and a body that has arrived with it.
    pub(super) fixed_bytes: usize,
    pub(super) body: Option<ReplayBody>,
    /// A handle to the client's connection, whose unread input counts too.
    pub(super) client: Option<Interim>,
}

/// Room for one request within the limit on the held requests of all revisions.
pub(super) struct Reservation {
    charge: Charge,
}

/// A held request's charges on both limits. Dropping it releases them.
pub(super) struct Held {
    pub(super) memory: HeldMemory,
    _reservation: Charge,
}

impl Reservation {
    /// Reserves room for one request, or returns `None` if the limit is reached.
    pub(super) fn take(revision: &Revision) -> Option<Reservation> {
        let mut charge = Charge::new(revision.budgets.requests.clone());
        let fits = charge.resize(1);
        if fits { Some(Reservation { charge }) } else { None }
    }

    /// Holds a request in the reserved room. `log_bytes` is the memory of the request's line for the access log.
    pub(super) fn hold(self, revision: &Revision, parts: HeldParts, log_bytes: usize) -> Held {
        let fixed_bytes = parts.fixed_bytes + log_bytes;
        let memory = HeldMemory::new(&revision.budgets.bytes, fixed_bytes, parts.body, parts.client);
        Held { memory, _reservation: self.charge }
    }
}
