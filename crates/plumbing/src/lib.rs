//! The I/O that the proxies and the autoscaler share, in two layers.
//!
//! The lower layer does not know how HTTP is encoded, and imports nothing from the upper one:
//! [`runtime`], [`config`], [`net`], [`telemetry`], [`admission`] and [`message`].
//!
//! The upper layer moves requests: [`server`] accepts them, [`client`] sends them upstream,
//! [`protocol`] holds the codecs that both use, and [`body`] streams between them.

pub mod admission;
pub mod body;
pub mod client;
pub mod config;
#[doc(hidden)]
pub mod internal;
pub mod message;
pub mod net;
pub mod protocol;
mod released;
pub mod runtime;
pub mod server;
pub mod telemetry;

pub use model::duration;
#[doc(hidden)]
pub use released::*;

#[cfg(not(target_os = "linux"))]
compile_error!("zeroscale runs on Linux only (process groups, /proc, child subreapers)");
