//! The limits on held requests: for all revisions, and each revision's part of them.

use crate::Config;
use plumbing::internal::{Budget, Reserve, allow_held_bytes};
use std::sync::Arc;

/// What a revision can hold although others have used up the totals: a page's worth of requests.
const RESERVED_REQUESTS: Reserve = Reserve { min: 1, max: 64 };
const RESERVED_BYTES: Reserve = Reserve { min: 8 << 10, max: 1 << 20 };

pub(crate) struct Budgets {
    pub(crate) requests: Arc<Budget>,
    /// Heads, buffered bodies and unread input.
    pub(crate) bytes: Arc<Budget>,
}

impl Budgets {
    pub(crate) fn total(config: &Config) -> Budgets {
        allow_held_bytes(config.held_bytes_max);
        Budgets {
            requests: Arc::new(Budget::with_reserve(config.held_max, RESERVED_REQUESTS)),
            bytes: Arc::new(Budget::with_reserve(config.held_bytes_max, RESERVED_BYTES)),
        }
    }

    /// One revision's part. Its limiter bounds its number of requests.
    pub(crate) fn part(&self, config: &Config) -> Budgets {
        Budgets { requests: self.requests.part(usize::MAX), bytes: self.bytes.part(config.held_bytes_per_revision_max) }
    }
}
