//! The WebSocket codec of release 0.1. No program uses it.

pub use crate::protocol::websocket::*;

#[cfg_attr(not(test), deprecated(note = "use tokio-tungstenite"))]
#[allow(deprecated)]
pub mod handshake;
#[cfg_attr(not(test), deprecated(note = "use tokio-tungstenite"))]
#[allow(deprecated)]
pub mod message;
#[cfg_attr(not(test), deprecated(note = "use tokio-tungstenite"))]
#[allow(deprecated)]
pub mod served;
