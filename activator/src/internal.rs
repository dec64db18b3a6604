//! What the workspace's programs need of this crate beyond its public API. It may change in any release.

pub use crate::memory_limit::{default as default_memory_limit, parse as parse_memory_limit};
