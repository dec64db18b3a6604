//! The HTTP/1.1 server and client codec.
//!
//! It provides what a proxy needs and general libraries omit: forwarded 1xx responses, deferred
//! `100 Continue`, early responses during an upload, disconnect detection, strict framing, and
//! visibly truncated responses.
//!
//! | Part | Modules |
//! | --- | --- |
//! | Server | `server`, `exchange`, `sending`, `parked`, `request`, `response`, `incoming`, `link`, `presence`, `closing` |
//! | Client | `client`, `outgoing`, `start`, `reply`, `received` |
//! | Heads | `parse`, `lines`, `fields`, `malformed` |
//! | Bodies | `decode`, `chunk`, `encode`, `feed`, `splice` |
//! | Buffers | `inbox`, `buffers` |
//!
//! The codec spawns no tasks, sets no tokio timers, and holds no buffers for idle connections.

mod buffers;
mod chunk;
mod client;
mod closing;
mod date;
mod decode;
mod encode;
mod error;
mod exchange;
mod feed;
mod fields;
pub mod fuzzing;
mod inbox;
mod incoming;
pub mod limits;
mod lines;
mod link;
mod malformed;
mod mend;
mod outgoing;
mod parked;
mod parse;
mod presence;
mod received;
mod reply;
mod request;
mod response;
mod sending;
mod server;
mod splice;
mod start;
mod syntax;
mod upgrade;

pub(crate) use buffers::release as release_buffers;
pub use client::{Call, Connection};
pub(crate) use date::now as date;
pub use error::BodyError;
pub use incoming::{Incoming, Interim};
pub use malformed::Malformed;
pub use outgoing::{Break, Hold, SendError, Unsent};
pub use parked::Parked;
pub use presence::{DisconnectHint, Guess};
pub use received::Received;
pub use reply::Responded;
pub(crate) use server::resume_connection;
pub use server::{ConnectionOptions, End, Handler, Settings, serve_connection};
pub use splice::Spliced;
pub use upgrade::{OnUpgrade, Upgraded};
