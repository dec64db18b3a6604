//! Zeroscale's decisions as pure functions and state machines.
//!
//! This crate has no I/O, clock, lock, log or randomness. Callers pass in the time
//! ([`moment::Moment`]) and random draws, so every decision can be replayed.
//!
//! The source is grouped into folders by job. A released module's public path omits its folder.
//! [`scaling::evaluate`] shows one scaling decision from start to end, and [`admit`] the request queue.

#[doc(hidden)]
pub mod admission;
mod discovery;
pub mod hpa;
mod load;
#[doc(hidden)]
pub mod released;
#[doc(hidden)]
pub mod scaling;
mod sharding;
mod sidecar;
pub mod signal;

pub use admission::{admit, eject, list, pick, wake};
pub use discovery::{backends, endpoints, mesh, names, probing};
pub use load::{collect, reporters, scrape, timeline, window};
#[doc(inline)]
pub use model::{compat, duration, moment, percent, stat};
#[doc(hidden)]
pub use released::judge;
pub use released::{evaluate, forecast, overload, revision, world};
pub use scaling::{active, decider, limit, reconciler, saved, scale, steady, zero};
pub use sharding::{assign, forward, own, subset};
pub use sidecar::{drain, probe};
