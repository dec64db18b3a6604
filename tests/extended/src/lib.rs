//! The library behind the simulations, the fuzz tests, and the `campaign` and `counts` tools.

pub mod campaign;
pub mod counts;
pub mod fuzz;
pub mod simulation;
