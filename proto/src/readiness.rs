//! Readiness that a sidecar announces: `zeroscale/v1/readiness.proto`.

/// Path of the call.
pub const ANNOUNCE: &str = "/zeroscale.v1.Readiness/Announce";

include!("generated/readiness.rs");
