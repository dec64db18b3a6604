//! The fast path for HTTP/1.1 messages that only need forwarding. Heads are rewritten in one pass,
//! without a header map, and bodies are written from the buffer they were read into.
//!
//! Anything else takes the general path: most headers in [`crate::message::flags`], upgrades, and
//! request bodies that are chunked or still arriving. `tests.rs` checks that both paths write the
//! same heads.

use std::future::Future;
use std::pin::Pin;

mod call;
mod chunked;
mod edit;
mod exchange;
mod fields;
mod heads;
mod held;
mod line;
mod origin;
mod relay;
mod request;
mod response;
mod splice;

pub use call::Called;
pub(super) use exchange::{Exchanged, exchange};
pub use held::Held;
pub use relay::{Relay, Source};
pub use request::{FastRequest, Rules};
pub(super) use request::{Rewritten, take};

/// Produces the response to a fast request, or `None` to close the connection.
pub type Answering<B> = Pin<Box<dyn Future<Output = Option<Answered<B>>> + Send>>;

/// Completes when a queued request may proceed.
pub type Turn<B> = Pin<Box<dyn Future<Output = Answering<B>> + Send>>;

/// A handler's result for a fast request.
pub enum Answered<B> {
    /// A response on the fast path.
    Relay(Box<Relay>),
    /// A response on the general path. Boxed because it is rare and large.
    Whole(Box<http::Response<B>>),
    /// The request is queued.
    Held(Turn<B>),
}

#[cfg(test)]
mod tests;
