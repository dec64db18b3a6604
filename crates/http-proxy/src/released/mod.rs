//! The frozen API, which converts to and from the current types. `plumbing` has its paths.

pub mod body;
pub mod connection;
pub mod fast_path;
pub mod fast_request;
pub mod flags;
pub mod handler;
pub mod head;
pub mod headers;
pub mod http1;
pub mod pool;
pub mod reason;
pub mod refuse;
pub mod requeue;
pub mod service;
pub mod socket;
pub mod target;
pub mod tunnel;
pub mod view;
pub mod with_reason;
