//! Decides how many pods each revision needs and whether its requests go through the activator.
//!
//! [`stats`] receives load reports. [`scaler`] evaluates each revision every two seconds, or at once on an urgent
//! report (a *poke*). It sends the result to the platform as an *order*. [`diagnostics`] explains the decisions, and
//! [`keda`] serves the load to KEDA.

pub mod diagnostics;
pub mod keda;
mod metrics;
pub mod scaler;
pub mod stats;

pub use scaler::task::{Links, run};
pub use scaler::{AFTER_ANSWERS, Autoscaler, Config, Tick};
