//! Admission and scaling in simulated time.

mod admission;
mod command;
mod loads;
mod record_replay;
mod sizing;
