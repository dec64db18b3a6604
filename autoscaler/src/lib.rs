//! Decides how many pods each revision needs and whether its requests go through the activator.
//!
//! [`stats`] receives load reports. [`scaler`] evaluates each revision every two seconds, or at once on an urgent
//! report (a *poke*). It sends the result to the platform as an *order*. [`diagnostics`] explains the decisions, and
//! [`keda`] serves the load to KEDA.

pub mod diagnostics;
pub mod keda;
mod metrics;
mod released;
pub mod scaler;
pub mod stats;

pub use scaler::{AFTER_ANSWERS, Autoscaler, Config, Links, Tick, run};

// The module paths of release 0.1.
#[doc(hidden)]
pub use ::knative;
#[doc(hidden)]
pub use diagnostics::{explain, record, status, why};
#[doc(hidden)]
pub use scaler::{schedule, state};
#[doc(hidden)]
pub use stats::{forward, grpc as ingest, scrape as collect, websocket as stat_server};
