//! What the released entry points of several crates share.

pub mod bridge;
