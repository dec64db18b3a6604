//! Runs the `zeroscale` program and observes it through its sockets and `/proc`.

pub mod client;
pub mod instance;
pub mod journal;
pub mod processes;
pub mod status;

pub use instance::{Instance, TestApp};
