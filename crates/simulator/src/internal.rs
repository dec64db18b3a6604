//! What the workspace's crates need of this one beyond its public API. It may change in any release.

pub use crate::error::InputError;
pub use crate::model::events::Change;

use crate::Simulation;
use crate::model::Outcome;

/// Resolves the service of a scenario.
pub fn service_spec(yaml: &str) -> Result<policy::internal::ServiceSpec, InputError> {
    Ok((*crate::scenario::Setup::parse(yaml)?.service).clone())
}

/// Runs a scenario without a trace.
pub fn run(yaml: &str) -> Result<Outcome, InputError> {
    Ok(Simulation::of(crate::scenario::Setup::parse(yaml)?.into()).finish())
}
