//! HTTP for both proxies, in two layers.
//!
//! The lower layer does not know how HTTP is encoded, and imports nothing from the upper one:
//! [`scheduling`], [`config`], [`net`], [`admission`] and [`message`].
//!
//! The upper layer moves requests: [`server`] accepts them, [`client`] sends them upstream,
//! [`protocol`] holds the codecs that both use, and [`body`] streams between them. These four import
//! each other, because their types do: a response body owns its upstream connection, which owns the
//! request body that it still sends. Only trait objects could part them, with a call through a
//! pointer for each frame.

pub mod admission;
pub mod body;
pub mod client;
pub mod config;
pub mod message;
pub mod net;
pub mod protocol;
pub mod scheduling;
pub mod server;
pub mod warm_up;
