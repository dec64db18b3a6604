//! HTTP/1 body errors.

use std::io;

/// Why an HTTP/1 body failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// The connection ended before the body did.
    #[error("unexpected EOF")]
    Truncated,
    /// The framing is invalid.
    #[error("{0}")]
    Malformed(&'static str),
    #[error("{0}")]
    Connection(String),
    /// The exchange that the body belongs to is over.
    #[error("the exchange is over")]
    Over,
    /// On a response: the request's own body, which was still being sent, failed.
    #[error("the request's body failed: {0}")]
    RequestBody(String),
}

impl From<io::Error> for BodyError {
    fn from(error: io::Error) -> BodyError {
        BodyError::Connection(error.to_string())
    }
}
