//! The types that platforms, proxies and the autoscaler exchange. Start with [`service`].

pub mod compat;
pub mod doze;
pub mod duration;
pub mod moment;
pub mod percent;
pub mod profile;
pub mod quantity;
pub mod revision;
pub mod service;
pub mod settings;
pub mod stat;
