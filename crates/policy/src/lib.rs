//! Zeroscale's decisions as pure functions and state machines.
//!
//! This crate has no I/O, clock, lock, log or randomness. Callers pass in the time
//! ([`moment::Moment`]) and random draws, so every decision can be replayed.
//!
//! The source is grouped into folders by job, and each module's public path omits its folder.
//! [`evaluate`] shows one scaling decision from start to end, and [`admit`] the request queue.

mod admission;
mod discovery;
pub mod hpa;
#[doc(hidden)]
pub mod internal;
mod load;
mod model;
mod released;
mod scaling;
mod sharding;
mod sidecar;
pub mod signal;

pub use admission::{admit, eject, list, pick, wake};
pub use discovery::{backends, endpoints, mesh, names, probing};
pub use load::{collect, reporters, scrape, timeline, window};
pub use model::{compat, duration, moment, percent, revision, stat, world};
#[doc(hidden)]
pub use released::judge;
pub use released::{evaluate, forecast, overload};
pub use scaling::{active, decider, limit, reconciler, saved, scale, steady, zero};
pub use sharding::{assign, forward, own, subset};
pub use sidecar::{drain, probe};
