//! Zeroscale's decisions as pure functions and state machines.
//!
//! This crate has no I/O, clock, lock, log or randomness. Callers pass in the time
//! ([`moment::Moment`]) and random draws, so every decision can be replayed.
//!
//! The modules are grouped into folders by job. Our code names a module with its folder, and the public paths omit it.
//! [`scaling::evaluate`] shows one scaling decision from start to end, and [`admit`] the request queue.

#[doc(hidden)]
pub mod admission;
#[doc(hidden)]
pub mod discovery;
pub mod hpa;
#[doc(hidden)]
pub mod load;
#[doc(hidden)]
pub mod released;
#[doc(hidden)]
pub mod scaling;
#[doc(hidden)]
pub mod sharding;
#[doc(hidden)]
pub mod sidecar;
pub mod signal;

#[doc(inline)]
pub use model::{compat, duration, moment, percent, stat};
#[doc(hidden)]
pub use released::judge;
pub use released::{
    active, admit, assign, backends, collect, decider, drain, eject, endpoints, evaluate, forecast, forward, limit,
    list, mesh, names, overload, own, pick, probe, probing, reconciler, reporters, revision, saved, scale, scrape,
    steady, subset, timeline, wake, window, world, zero,
};
