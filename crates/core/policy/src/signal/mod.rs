//! Scaling on signals other than request load: CPU, memory and triggers.
//!
//! A [`SignalSpec`] defines what a revision scales on, and [`Reading`]s bring the values. The platform sends both to
//! the autoscaler, separately from its snapshots. [`Signals`] keeps the latest readings.
//! [`crate::scaling::evaluate::evaluate_with_signals`] turns them into a pod count, and explains that count with a
//! [`Demand`].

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
