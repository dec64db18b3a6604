//! Admission and scaling in simulated time.

mod admission;
mod command;
mod loads;
mod overload;
mod record_replay;
mod sizing;
