//! Finds the pods that can take requests.

pub mod backends;
pub mod endpoints;
pub mod mesh;
pub mod names;
pub mod probing;
