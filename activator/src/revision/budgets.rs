//! The limits on the number of requests and on their memory.
//!
//! [`Totals`] has the limits of the whole process, and each revision draws on them through its [`Budgets`].

use crate::config::Config;
use http_proxy::admission::budget::{Budget, Reserve};
use std::sync::Arc;

/// The requests that a revision may hold even when other revisions have used up the total. They are enough to load
/// one web page.
const RESERVED_REQUESTS: Reserve = Reserve { min: 1, max: 64, divisor: 4 };
/// The bytes that a revision may hold even when other revisions have used up the total.
const RESERVED_BYTES: Reserve = Reserve { min: 8 << 10, max: 1 << 20, divisor: 4 };

/// The limits on the held requests of all revisions together.
pub(crate) struct Totals {
    /// The number of held requests.
    pub(crate) requests: Arc<Budget>,
    /// The bytes of their heads, buffered bodies and unread input.
    pub(crate) bytes: Arc<Budget>,
}

/// One revision's budgets. All but `requests` draw on the process's memory limit.
pub(crate) struct Budgets {
    /// The number of held requests.
    pub(crate) requests: Arc<Budget>,
    /// The bytes of the held requests' heads, buffered bodies and unread input.
    pub(crate) bytes: Arc<Budget>,
    /// The bytes of the proxy's own state for the held requests.
    pub(crate) waiting: Arc<Budget>,
    /// The bytes of the requests that are at pods. This budget has its own reserve, so that a full queue can drain.
    pub(crate) running: Arc<Budget>,
}

impl Totals {
    pub(crate) fn new(config: &Config) -> Totals {
        Totals {
            requests: Arc::new(Budget::with_reserve(config.held_max, RESERVED_REQUESTS)),
            bytes: Arc::new(Budget::of_memory(config.held_bytes_max, RESERVED_BYTES)),
        }
    }

    /// Creates the budgets of one revision.
    pub(crate) fn part(&self, config: &Config) -> Budgets {
        Budgets {
            // The revision's limiter already bounds the length of its queue.
            requests: self.requests.part(usize::MAX),
            bytes: self.bytes.part(config.held_bytes_per_revision_max),
            waiting: Arc::new(Budget::of_memory(usize::MAX, Reserve::NONE)),
            running: Arc::new(Budget::of_memory(usize::MAX, Reserve::NONE)),
        }
    }
}
