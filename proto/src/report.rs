//! The stream on which activators report stats: `zeroscale/v1/stats.proto`.

/// Path of the call.
pub const REPORT: &str = "/zeroscale.v1.Stats/Report";

include!("generated/report.rs");
