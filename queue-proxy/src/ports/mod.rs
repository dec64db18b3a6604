//! The side ports: all listeners other than the main port.

pub(crate) mod admin;
pub(crate) mod autometric;
pub(crate) mod lease;
pub(crate) mod usermetric;
