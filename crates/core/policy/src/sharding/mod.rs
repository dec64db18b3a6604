//! Divides revisions among autoscalers, and pods among activators.

pub mod assign;
pub mod forward;
pub mod own;
pub mod subset;
