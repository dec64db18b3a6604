//! Why a request got no response from its upstream.

use crate::message::reason_code::ReasonCode;
use crate::protocol::cause::Cause;
use crate::protocol::h1::Break;
use std::fmt;

pub enum SendError {
    /// Nothing was sent, so any request is safe to retry.
    NotSent { cause: Cause },
    /// The request was sent, or may have been.
    Broken { cause: Cause, at: Break },
    /// An HTTP/1 request without a body reached a server that speaks only HTTP/2.
    OtherVersion,
}

impl SendError {
    /// The server did not process the request, but the request cannot be retried here.
    pub fn unprocessed() -> SendError {
        SendError::broken(Cause::Unprocessed, Break::BeforeAnswer)
    }

    pub(crate) fn broken(cause: impl Into<Cause>, at: Break) -> SendError {
        SendError::Broken { cause: cause.into(), at }
    }

    /// The reason code for our response.
    pub fn reason_code(&self) -> ReasonCode {
        match self {
            SendError::NotSent { .. } => ReasonCode::ConnectFailed,
            SendError::Broken { at: Break::RequestBody, .. } => ReasonCode::Malformed,
            SendError::Broken { at: Break::BeforeAnswer, .. } => ReasonCode::ResetBeforeAnswer,
            SendError::Broken { at: Break::Answer | Break::Version, .. } => ReasonCode::BadAnswer,
            SendError::OtherVersion => ReasonCode::BadAnswer,
        }
    }
}

impl fmt::Display for SendError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SendError::NotSent { cause } | SendError::Broken { cause, .. } => cause.fmt(out),
            SendError::OtherVersion => out.write_str("the server speaks HTTP/2"),
        }
    }
}
