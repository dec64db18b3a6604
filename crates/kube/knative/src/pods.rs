//! The pods of a revision, counted by their state.

/// Pod counts by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Pods that are running and ready, and not being deleted.
    pub ready: u32,
    /// All other pending or running pods.
    pub not_ready: u32,
    /// The unready pods that are pending.
    pub pending: u32,
    /// The unready pods that are running and being deleted.
    pub terminating: u32,
}
