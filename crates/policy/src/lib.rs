//! Zeroscale's decisions as pure functions and state machines.
//!
//! This crate has no I/O, clock, lock, log or randomness. Callers pass in the time
//! ([`moment::Moment`]) and random draws, so every decision can be replayed.
//!
//! | job | modules |
//! | --- | --- |
//! | shared types | [`revision`], [`world`], [`stat`], [`moment`], [`compat`], [`duration`], [`percent`] |
//! | measuring load | [`timeline`], [`scrape`], [`reporters`], [`collect`], [`window`] |
//! | one scaling evaluation | [`evaluate`], [`decider`], [`saved`] |
//! | desired pods and panic mode | [`scale`], [`overload`], [`steady`] |
//! | scaling on CPU, memory and triggers | [`signal`], [`hpa`] |
//! | bounds and scale-to-zero | [`zero`], [`active`], [`reconciler`] |
//! | explaining a decision | [`limit`], [`forecast`] |
//! | sharding autoscalers | [`own`], [`forward`] |
//! | queueing and load balancing | [`admit`], [`pick`], [`eject`], [`wake`], [`list`] |
//! | discovering pods | [`endpoints`], [`backends`], [`probing`], [`mesh`], [`names`] |
//! | dividing work among activators | [`assign`], [`subset`] |
//! | the sidecar's lifecycle | [`probe`], [`drain`] |

pub mod active;
pub mod admit;
pub mod assign;
pub mod backends;
pub mod collect;
pub mod compat;
pub mod decider;
pub mod drain;
pub mod duration;
pub mod eject;
pub mod endpoints;
pub mod evaluate;
pub mod forecast;
pub mod forward;
pub mod hpa;
pub mod limit;
pub mod list;
pub mod mesh;
pub mod moment;
pub mod names;
pub mod overload;
pub mod own;
pub mod percent;
pub mod pick;
pub mod probe;
pub mod probing;
pub mod reconciler;
mod released;
pub mod reporters;
pub mod revision;
pub mod saved;
pub mod scale;
pub mod scrape;
pub mod signal;
pub mod stat;
pub mod steady;
pub mod subset;
pub mod timeline;
pub mod wake;
pub mod window;
pub mod world;
pub mod zero;

#[doc(hidden)]
pub use released::*;
