//! Request and response heads: header rules, trust and reason codes.

pub mod flags;
pub mod forwarded;
pub mod head;
pub mod headers;
pub mod reason;
pub mod target;
pub mod trust;
pub mod view;
