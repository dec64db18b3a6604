//! Why a stream or a connection ended.

use std::fmt;

/// A code of RFC 9113, 7.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Reason(u32);

impl Reason {
    pub(crate) const NO_ERROR: Reason = Reason(0);
    pub(crate) const PROTOCOL_ERROR: Reason = Reason(1);
    pub(crate) const INTERNAL_ERROR: Reason = Reason(2);
    pub(crate) const FLOW_CONTROL_ERROR: Reason = Reason(3);
    pub(crate) const STREAM_CLOSED: Reason = Reason(5);
    pub(crate) const FRAME_SIZE_ERROR: Reason = Reason(6);
    pub(crate) const REFUSED_STREAM: Reason = Reason(7);
    pub(crate) const CANCEL: Reason = Reason(8);
    pub(crate) const COMPRESSION_ERROR: Reason = Reason(9);
    pub(crate) const ENHANCE_YOUR_CALM: Reason = Reason(11);
    /// We reset a stream with this code only for an oversized response head.
    pub(crate) const HEAD_TOO_LARGE: Reason = Reason::ENHANCE_YOUR_CALM;

    pub(super) fn new(code: u32) -> Reason {
        Reason(code)
    }

    pub(super) fn code(self) -> u32 {
        self.0
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAMES: [&str; 14] = [
            "NO_ERROR",
            "PROTOCOL_ERROR",
            "INTERNAL_ERROR",
            "FLOW_CONTROL_ERROR",
            "SETTINGS_TIMEOUT",
            "STREAM_CLOSED",
            "FRAME_SIZE_ERROR",
            "REFUSED_STREAM",
            "CANCEL",
            "COMPRESSION_ERROR",
            "CONNECT_ERROR",
            "ENHANCE_YOUR_CALM",
            "INADEQUATE_SECURITY",
            "HTTP_1_1_REQUIRED",
        ];
        match NAMES.get(self.0 as usize) {
            Some(name) => f.write_str(name),
            None => write!(f, "code {}", self.0),
        }
    }
}

impl fmt::Debug for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Why a stream or connection can no longer be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The peer reset the stream.
    #[error("the stream was reset: {0}")]
    Reset(Reason),
    /// We reset the stream, after a stream error or to cancel it.
    #[error("the stream was given up: {0}")]
    GivenUp(Reason),
    /// The peer sent GOAWAY.
    #[error("the connection ends: {0}")]
    GoneAway(Reason),
    /// The peer caused a connection error.
    #[error("the connection was given up: {0}")]
    Broken(Reason),
    #[error("the connection was closed")]
    Closed,
}

impl Error {
    /// The error code, if there is one.
    pub(crate) fn reason(self) -> Option<Reason> {
        match self {
            Error::Reset(reason) | Error::GivenUp(reason) | Error::GoneAway(reason) | Error::Broken(reason) => {
                Some(reason)
            }
            Error::Closed => None,
        }
    }
}

/// Why a server did not process a stream, which is therefore safe to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unprocessed {
    /// The server retired the connection after accepting earlier streams.
    Retired,
    /// The server refused the stream, or the whole connection.
    Refused,
}
