//! How far a connection is on its way to being closed.

use std::sync::atomic::{AtomicU8, Ordering};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Open,
    /// The next HTTP/1 response is the last. Until then, an idle connection stays.
    Announced,
    /// This connection alone closes after its linger, because it is idle, resources are scarce, or the pod is full.
    Retired,
    /// This connection closes without a linger, because its app has gone. One that is new still gets its first request.
    Dismissed,
    /// The port has closed, and all its connections do after their linger.
    PortClosed,
}

/// The stage of one connection. Only its own task uses it, but that task must be `Send`.
pub(crate) struct CurrentStage(AtomicU8);

impl CurrentStage {
    pub(crate) fn new(stage: Stage) -> CurrentStage {
        CurrentStage(AtomicU8::new(stage as u8))
    }

    #[inline]
    pub(crate) fn has_reached(&self, stage: Stage) -> bool {
        self.0.load(Ordering::Relaxed) >= stage as u8
    }

    pub(crate) fn is(&self, stage: Stage) -> bool {
        self.0.load(Ordering::Relaxed) == stage as u8
    }

    /// Has no effect on a later stage.
    pub(crate) fn advance(&self, stage: Stage) {
        self.0.fetch_max(stage as u8, Ordering::Relaxed);
    }
}
