//! Only released paths and frozen copies: no program depends on this crate. The code is in `runtime` and `http-proxy`.

pub mod admission;
pub mod body;
pub mod client;
pub mod config;
pub mod message;
pub mod net;
pub mod protocol;
#[doc(hidden)]
pub mod released;
pub mod runtime;
pub mod server;
pub mod telemetry;

pub use model::duration;
#[doc(hidden)]
pub use released::*;
