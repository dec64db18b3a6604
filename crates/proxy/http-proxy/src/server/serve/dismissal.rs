//! Sends the clients of a port away, while the port stays open for new ones.

use super::stage::Stage;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// How the open connections close. Their requests in progress finish either way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dismissal {
    /// An idle HTTP/1 connection may send a last request.
    AfterLinger,
    AtOnce,
}

/// The dismissals of one port so far.
#[derive(Default)]
pub(super) struct Dismissals {
    count: AtomicU32,
    is_last_at_once: AtomicBool,
}

impl Dismissals {
    pub(super) fn add(&self, dismissal: Dismissal) {
        self.is_last_at_once.store(dismissal == Dismissal::AtOnce, Ordering::Relaxed);
        self.count.fetch_add(1, Ordering::Release);
    }

    #[inline]
    pub(super) fn count(&self) -> u32 {
        self.count.load(Ordering::Acquire)
    }

    /// The stage of a connection that was open at the last one.
    pub(super) fn stage(&self) -> Stage {
        if self.is_last_at_once.load(Ordering::Relaxed) { Stage::Dismissed } else { Stage::Retired }
    }
}
