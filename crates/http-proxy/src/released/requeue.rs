//! The released way to requeue a request.

use crate::admission::limiter::{Permit, RequeueCause, Waiting};

/// Why a pod gave a request back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Back {
    /// The pod is gone, and is removed.
    Gone,
    /// Other activators have filled it.
    Full,
    /// The pod is ejected until it is resumed.
    Doubted,
}

#[doc(hidden)]
impl Permit {
    /// Requeues the request at its old position after a handback.
    pub fn hand_back(self, why: Back) -> Waiting {
        self.requeue(match why {
            Back::Gone => RequeueCause::Gone,
            Back::Full => RequeueCause::Full,
            Back::Doubted => RequeueCause::Ejected,
        })
    }
}
