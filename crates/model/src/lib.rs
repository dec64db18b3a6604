//! The types that platforms, proxies and the autoscaler exchange. Start with [`service`].
//!
//! This crate is not a public API, and may change in any release. `policy` re-exports the released items.
#![doc(hidden)]

pub mod compat;
pub mod doze;
pub mod duration;
pub mod moment;
pub mod percent;
pub mod profile;
pub mod revision;
pub mod service;
pub mod settings;
pub mod stat;
pub mod world;
