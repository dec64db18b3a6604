//! The admin, metrics and lease ports.

pub(crate) mod admin;
pub(crate) mod autometric;
pub(crate) mod lease;
pub(crate) mod usermetric;
