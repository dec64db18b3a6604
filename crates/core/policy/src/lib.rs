//! Zeroscale's decisions as pure functions and state machines.
//!
//! This crate has no I/O, clock, lock, log or randomness. Callers pass in the time
//! ([`model::moment::Moment`]) and random draws, so every decision can be replayed.
//!
//! [`scaling::evaluate`] shows one scaling decision from start to end, and [`admission::admit`] the request queue.

pub mod admission;
pub mod discovery;
pub mod hpa;
pub mod load;
pub mod scaling;
pub mod sharding;
pub mod sidecar;
pub mod signal;
