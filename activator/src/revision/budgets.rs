//! The limits on requests and their memory: for all revisions, and each revision's part of them.

use crate::config::Config;
use http_proxy::admission::budget::{Budget, Reserve};
use http_proxy::admission::memory;
use std::sync::Arc;

/// What a revision can hold although others have used up the totals: a page's worth of requests.
const RESERVED_REQUESTS: Reserve = Reserve { min: 1, max: 64, divisor: 4 };
const RESERVED_BYTES: Reserve = Reserve { min: 8 << 10, max: 1 << 20, divisor: 4 };

/// The limits on held requests of all revisions.
pub(crate) struct Totals {
    pub(crate) requests: Arc<Budget>,
    /// Heads, buffered bodies and unread input.
    pub(crate) bytes: Arc<Budget>,
}

/// One revision's part. All but `requests` draw on the process's memory limit.
pub(crate) struct Budgets {
    pub(crate) requests: Arc<Budget>,
    /// Heads, buffered bodies and unread input of held requests.
    pub(crate) bytes: Arc<Budget>,
    /// The state of held requests.
    pub(crate) waiting: Arc<Budget>,
    /// Requests at pods. It has a reserve apart from the held ones, so that a full queue can drain.
    pub(crate) running: Arc<Budget>,
}

impl Totals {
    pub(crate) fn new(config: &Config) -> Totals {
        memory::allow_held_bytes(config.held_bytes_max);
        Totals {
            requests: Arc::new(Budget::with_reserve(config.held_max, RESERVED_REQUESTS)),
            bytes: Arc::new(Budget::of_memory(config.held_bytes_max, RESERVED_BYTES)),
        }
    }

    /// One revision's part. Its limiter bounds its number of requests.
    pub(crate) fn part(&self, config: &Config) -> Budgets {
        Budgets {
            requests: self.requests.part(usize::MAX),
            bytes: self.bytes.part(config.held_bytes_per_revision_max),
            waiting: Arc::new(Budget::of_memory(usize::MAX, Reserve::NONE)),
            running: Arc::new(Budget::of_memory(usize::MAX, Reserve::NONE)),
        }
    }
}
