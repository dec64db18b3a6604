//! The sidecar's lifecycle: readiness, drain, and the retirement of connections.

pub mod drain;
pub mod probe;
pub mod retire;
