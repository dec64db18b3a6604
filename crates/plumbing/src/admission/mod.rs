//! Limits on concurrent work, and the drain state.

pub mod drain;
pub mod limiter;
pub mod quota;
