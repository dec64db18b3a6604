//! Runs the autoscaler against a model of load, pods and nodes, in virtual time.
//!
//! A [`Plan`] reads a scenario file and its load, and makes the settings of each run of a sweep. A
//! [`Simulation`] steps through a run, and a [`Report`] presents the results. The same input
//! always gives the same output.

mod error;
pub mod load;
pub mod model;
mod plan;
mod random;
mod report;
pub mod scenario;
mod text;

pub use error::InputError;
pub use model::Simulation;
pub use plan::{Input, Plan};
pub use report::Report;
pub use scenario::Scenario;
