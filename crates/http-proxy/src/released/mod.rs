//! Frozen types and methods that must be in the crate of the types that they extend. `plumbing` has their paths.

pub mod fast_path;
pub mod http1;
pub mod reason;
pub mod refuse;
pub mod requeue;
pub mod socket;
pub mod with_reason;
