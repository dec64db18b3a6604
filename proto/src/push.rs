//! The call by which sidecars push stats: `zeroscale/v1/stats.proto`.

pub use crate::report::PushReply;

/// Path of the call. It takes [`crate::stats::WireStatMessages`].
pub const PUSH: &str = "/zeroscale.v1.Stats/Push";
