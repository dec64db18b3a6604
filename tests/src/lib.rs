//! The library behind the integration tests and the `campaign`, `counts` and `replay` tools.

pub mod campaign;
pub mod counts;
pub mod fuzz;

pub mod replay;
pub mod scenarios;
pub mod simulation;
pub mod support;

pub use support::skip::skip;
