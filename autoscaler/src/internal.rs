//! What the workspace's crates need of this one beyond its public API. It may change in any release.

pub use crate::diagnostics::doze::DozeReport;
pub use crate::keda::server::serve as serve_keda;
pub use crate::scaler::task::{Links, run};
pub use crate::stats::grpc::accept as serve_stats;
pub use crate::stats::grpc::intake::Intake;
