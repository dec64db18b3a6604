//! Scaling on signals other than request load: CPU, memory and triggers.
//!
//! A [`SignalSpec`] defines what a revision scales on, and [`Reading`]s bring the values. Both travel
//! beside the platform's snapshot. [`Signals`] keeps the latest readings, and
//! [`crate::evaluate::evaluate_with_signals`] decides on them and explains itself with a [`Demand`].

mod combine;
mod demand;
mod reading;
mod sources;
mod spec;
mod state;

pub(crate) use combine::{Combined, Situation};
pub use demand::{Demand, Rule, SignalDemand, State, Unit};
pub use reading::{MetricType, Reading, TriggerValue, Usage};
pub use spec::{Fallback, FallbackBehavior, Requests, ResourceSpec, SignalSpec, TriggerSpec};
pub use state::{Signals, TriggerState, UsageState};
