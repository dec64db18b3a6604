//! HTTP/2, both sides: frames of our own (RFC 9113), and what stands between
//! them and our bodies.
//!
//! | job | module |
//! | --- | --- |
//! | heads as they are written | `hpack` |
//! | frames | `frame`, `reason` |
//! | what a head must be | `message` |
//! | a connection without its socket: streams, windows, limits | `connection`, `outbox` |
//! | a connection as its streams see it | `link` |
//! | its socket | `drive` |
//! | bodies that come in | `incoming`, `rooms` |
//! | bodies that go out, as the peer takes them | `pipe` |
//! | heads: what HTTP/2 has no place for, and what it wants | `heads` |
//! | connections of clients | `server` |
//! | their streams: each a request, and its answer | `streams` |
//!
//! Connections to apps and pods are in [`crate::forward`].

pub mod bare;
mod connection;
mod drive;
mod frame;
mod heads;
mod hpack;
mod incoming;
mod link;
mod message;
#[cfg(test)]
mod oracle;
mod outbox;
mod pipe;
mod reason;
mod rooms;
mod server;
mod streams;

pub(crate) use drive::Driver;
pub(crate) use frame::{HEAD_BYTES as FRAME_HEAD_BYTES, begins_with_settings};
pub(crate) use heads::for_server;
pub use incoming::Incoming;
pub(crate) use link::{Link, Receiving};
pub(crate) use pipe::Pipe;
pub use reason::{Error, Reason};
pub(crate) use reason::{RefuseStream, Unprocessed};
pub(crate) use server::{Limits, serve};

/// The window of a request's stream that is read, as the reference announces it.
const WINDOW_BYTES: u32 = 1 << 20;

/// The window of a request's stream until it is read: those that wait for a
/// slot leave room on their connection for those that run. (In the reference
/// one of them takes all of it.) Not less: a client may send so much before it
/// has heard of us.
const UNREAD_WINDOW_BYTES: u32 = 65_535;

/// The window of an answer's stream: a client that does not read its answer
/// leaves room for the others' on the connection to the app, and so much is all
/// that is kept for it.
const ANSWER_WINDOW_BYTES: u32 = 96 << 10;

/// Streams that we reset for faults of the peer's, less those that have ended
/// as they should; beyond, the connection ends.
const FAULTY_STREAMS_MAX: usize = 1024;
