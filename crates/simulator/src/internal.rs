//! What the workspace's crates need of this one beyond its public API. It may change in any release.

pub use crate::error::InputError;
pub use crate::model::events::Change;
pub use crate::model::requests::{Call, End};
pub use crate::scenario::distribution::Distribution;
pub use crate::scenario::habits::Habits;
pub use crate::scenario::overload::{App, Crowd, Disconnect, Failures, Overload, RequestKind, Route};

use crate::Simulation;
use crate::model::Outcome;

/// Resolves the service of a scenario.
pub fn service_spec(yaml: &str) -> Result<model::service::ServiceSpec, InputError> {
    Ok((*crate::scenario::Setup::parse(yaml)?.service).clone())
}

/// Runs a scenario without a trace.
pub fn run(yaml: &str) -> Result<Outcome, InputError> {
    run_with(yaml, Habits::default())
}

/// Runs a scenario without a trace, with these habits.
pub fn run_with(yaml: &str, habits: Habits) -> Result<Outcome, InputError> {
    let mut setup = crate::scenario::Setup::parse(yaml)?;
    setup.habits = habits;
    Ok(Simulation::of(setup.into()).finish())
}

/// Runs a scenario request by request, with what `adjust` adds to it beyond the keys of a file.
pub fn run_requests(yaml: &str, adjust: impl FnOnce(&mut Overload)) -> Result<(Outcome, Vec<Call>), InputError> {
    let mut setup = crate::scenario::Setup::parse(yaml)?;
    adjust(setup.overload.as_mut().ok_or_else(|| "the scenario has no key for single requests".to_owned())?);
    let mut run = Simulation::of(setup.into());
    while run.step() {}
    let calls = run.calls().unwrap_or_default().to_vec();
    Ok((run.finish(), calls))
}
