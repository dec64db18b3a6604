//! Limits on concurrent work and memory, and the drain state.

pub(crate) mod budget;
pub mod drain;
pub mod limiter;
pub(crate) mod memory;
pub mod quota;
