//! The cause of a request's failure at an upstream, in either HTTP version.

use std::borrow::Cow;
use std::net::SocketAddr;

/// What went wrong. A proxy decides by the variant, and logs the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// The server accepted no connection in time, as when its listen backlog is full.
    #[error("dial tcp {0}: connect: connection timed out")]
    ConnectTimeout(SocketAddr),
    /// The server did not process the request, but the request cannot be retried here.
    #[error("{UNPROCESSED}")]
    Unprocessed,
    /// The request head is larger than the limit that the server has announced.
    #[error("{REQUEST_HEAD_TOO_LARGE} of {limit} bytes")]
    RequestHeadTooLarge { limit: usize },
    #[error("the response head exceeds the limit of 1 MiB")]
    ResponseHeadTooLarge,
    #[error("the response head exceeds the limit of 1024 fields")]
    TooManyResponseFields,
    /// No decision depends on this cause.
    #[error("{0}")]
    Other(Cow<'static, str>),
}

pub(crate) const UNPROCESSED: &str = "the app did not process the request; it is safe to retry";
pub(crate) const REQUEST_HEAD_TOO_LARGE: &str = "the request head exceeds the app's limit";

impl From<&'static str> for Cause {
    fn from(text: &'static str) -> Cause {
        Cause::Other(text.into())
    }
}

impl From<String> for Cause {
    fn from(text: String) -> Cause {
        Cause::Other(text.into())
    }
}
