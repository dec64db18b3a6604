//! Limits on concurrent work and memory, and the drain state.

pub mod budget;
pub mod drain;
pub mod limiter;
pub mod memory;
