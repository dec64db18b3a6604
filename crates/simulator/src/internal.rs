//! What the workspace's crates need of this one beyond its public API. It may change in any release.

pub use crate::model::events::Change;

use crate::model::Outcome;
use crate::{Input, Plan, Simulation};
use std::time::Duration;

/// Resolves the service of a scenario.
pub fn service_spec(yaml: &str) -> Result<policy::internal::ServiceSpec, String> {
    Ok((*crate::scenario::Setup::parse(yaml)?.service).clone())
}

/// Runs a scenario without a trace.
pub fn run(yaml: &str) -> Result<Outcome, String> {
    Ok(Simulation::of(crate::scenario::Setup::parse(yaml)?.into()).finish())
}

/// [`Plan::read`]. `progress` gets the bytes of the trace that have been read, and their total if it is known.
pub fn read_plan(input: &Input, progress: &dyn Fn(u64, Option<u64>)) -> Result<Plan, String> {
    Plan::read_with(input, progress)
}

/// The changes in the cluster so far, each with its time.
pub fn changes(simulation: &Simulation<'_>) -> Vec<(Duration, Change)> {
    simulation.changes().to_vec()
}
