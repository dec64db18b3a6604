//! Admission and scaling in simulated time.

mod admission;
mod loads;
mod record_replay;
