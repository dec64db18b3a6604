//! The HTTP/1.1 server and client codec.
//!
//! It provides what a proxy needs and general libraries omit: forwarded 1xx responses, deferred
//! `100 Continue`, early responses during an upload, disconnect detection, strict framing, and
//! visibly truncated responses.
//!
//! | Part | Modules |
//! | --- | --- |
//! | Server | `server`, `exchange`, `request`, `response`, `incoming`, `link`, `presence`, `closing` |
//! | Client | `client`, `outgoing`, `start`, `reply`, `received` |
//! | Heads | `parse`, `lines`, `fields`, `malformed` |
//! | Bodies | `decode`, `chunk`, `encode`, `feed` |
//! | Buffers | `inbox`, `outbox`, `buffers` |
//! | Fast path | `fast` |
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
mod fast;
mod feed;
mod fields;
#[doc(hidden)]
pub mod fuzzing;
mod inbox;
mod incoming;
pub mod limits;
mod lines;
mod link;
mod malformed;
mod mend;
mod outbox;
mod outgoing;
mod parse;
mod presence;
mod received;
mod reply;
mod request;
mod response;
mod server;
mod start;
mod upgrade;
mod withheld;

pub use client::{Connection, Failed};
pub(crate) use date::now as date;
pub use error::BodyError;
pub use fast::{Answered, Answering, Called, FastRequest, Held, Relay, Rules, Source, Turn};
pub use incoming::{Incoming, Interim};
pub use malformed::Malformed;
pub use outgoing::{Break, Hold, Options, Outgoing, SendError};
pub use presence::{DisconnectHint, Guess};
pub use received::Received;
pub use server::{ConnectionOptions, End, RequestHandler, Resumed, Settings, resume_connection, serve_connection};
pub use upgrade::{NotUpgraded, OnUpgrade, Upgraded};
pub use withheld::Withheld;

pub(crate) use exchange::HangUp;

#[doc(hidden)]
pub use presence::DisconnectHint as Doubt;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::body::Body;

    #[test]
    fn idle_state_is_small_and_our_bodies_fit_server_and_client() {
        fn fits<B: http_body::Body<Data = bytes::Bytes> + Unpin + Send>() {}
        fits::<Body>();
        fits::<Incoming>();
        fits::<Received<Body>>();
        assert!(size_of::<Connection<Body>>() <= 8 && size_of::<Incoming>() <= 64);
    }
}
