//! The types that platforms, proxies and the autoscaler exchange.

pub mod compat;
pub mod duration;
pub mod moment;
pub mod percent;
pub mod revision;
pub(crate) mod service;
pub mod settings;
pub mod stat;
pub mod world;
