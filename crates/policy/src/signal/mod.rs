//! Scaling on signals other than request load: CPU, memory and triggers.
//!
//! A [`SignalSpec`] says what a revision scales on, and [`Reading`]s bring the values. Both travel
//! beside the platform's snapshot.

mod reading;
mod spec;

pub use reading::{MetricType, Reading, TriggerValue, Usage};
pub use spec::{Fallback, FallbackBehavior, Requests, ResourceSpec, SignalSpec, TriggerSpec};
