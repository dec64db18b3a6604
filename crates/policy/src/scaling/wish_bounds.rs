//! The caps that sizing for a backlog puts on a decision.

/// Caps on the desired pod count, per window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WishBounds {
    /// The cap for the stable window.
    pub stable: i32,
    /// The cap for the panic window.
    pub panic: i32,
}
