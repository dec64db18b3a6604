//! Frozen types and methods that must be in the crate of the types that they extend. `plumbing` has their paths.

pub mod body;
pub mod connection;
pub mod fast_path;
pub mod http1;
pub mod pool;
pub mod reason;
pub mod refuse;
pub mod requeue;
pub mod socket;
pub mod tunnel;
pub mod with_reason;
