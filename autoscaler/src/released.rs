//! The public paths of release 0.1, kept so that its users compile. Our code does not use them.

pub use crate::diagnostics::{explain, record, status, why};
pub use crate::scaler::{schedule, state};
pub use crate::stats::{forward, grpc as ingest, scrape as collect, websocket as stat_server};
pub use ::knative;
