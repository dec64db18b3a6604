//! The HTTP/2 server and client codec (RFC 9113).
//!
//! | Part | Modules |
//! | --- | --- |
//! | Wire format | `frame`, `hpack`, `reason` |
//! | Heads | `message`, `heads` |
//! | State machine | `connection`, `link` |
//! | Socket I/O | `drive` |
//! | Bodies | `incoming`, `pipe`, `buffers` |
//! | Server | `server`, `streams` |
//!
//! Upstream connections are pooled in [`crate::client`].

mod buffers;
mod connection;
mod drive;
mod frame;
pub mod fuzzing;
mod heads;
mod hpack;
mod incoming;
mod link;
mod message;
#[cfg(test)]
mod oracle;
mod pipe;
mod reason;
mod server;
mod streams;

pub(crate) use connection::Cancels;
pub(crate) use drive::Driver;
pub(crate) use frame::{HEAD_BYTES as FRAME_HEAD_BYTES, begins_with_settings};
pub(crate) use heads::for_server;
pub use incoming::Incoming;
pub(crate) use link::{Link, Receiving};
pub(crate) use message::Responded;
pub(crate) use pipe::{Pipe, Stopped};
pub(crate) use reason::Unprocessed;
pub use reason::{Error, Reason};
pub(crate) use server::{Limits, serve};

/// The window of a request's stream that is read, as Knative announces it.
const WINDOW_BYTES: u32 = 1 << 20;

/// A request's window until it is read, small so that queued requests hold little memory.
/// It cannot be lower, since a client may send this much before our SETTINGS.
const UNREAD_WINDOW_BYTES: u32 = 65_535;

/// A response's window in our SETTINGS. It grows with the request's head, as memory allows.
const RESPONSE_WINDOW_BYTES_MIN: u32 = 4 << 10;

/// A response's first full window. It grows to [`WINDOW_BYTES`] only while its reader keeps up, because a window is what
/// we buffer for a stalled client.
const RESPONSE_WINDOW_BYTES: u32 = 96 << 10;

/// The connection closes when the peer's stream errors outnumber its completed streams by this
/// many.
const STREAM_ERRORS_MAX: usize = 1024;

/// Unfinished streams that a client may cancel on one connection, which is then retired. A cancel
/// frees a slot while the app may still be working, so unlimited cancels would defeat its limit.
const CANCELS_MAX: usize = 1024;
