//! The caps that sizing for a backlog puts on a decision.

/// Caps on the desired pod count, per window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WishBounds {
    /// The cap for the stable window.
    pub(crate) stable: i32,
    /// The cap for the panic window.
    pub(crate) panic: i32,
}
