//! The sidecar's lifecycle: readiness and drain.

pub mod drain;
pub mod probe;
