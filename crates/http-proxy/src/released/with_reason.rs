//! The released functions whose signatures name the frozen [`Reason`].

use super::pool::SendError;
use super::reason::Reason;
use super::refuse::Refusal;
use crate::body::deadline::Deadlines;
use crate::message::grpc_status;
use http::HeaderMap;
use std::task::{Context, Poll};
use tokio::time::Instant;

#[doc(hidden)]
impl Deadlines {
    /// Ready with the timeout that expired.
    pub fn poll_passed(&mut self, cx: &mut Context<'_>) -> Poll<Reason> {
        self.poll_expired(cx).map(Reason::from_timeout)
    }

    /// Waits for a timeout to expire.
    pub async fn passed(&mut self) -> Reason {
        Reason::from_timeout(self.expired().await)
    }

    /// The earliest deadline.
    pub fn next(&self) -> (Instant, Reason) {
        let (due, code) = self.earliest();
        (due, Reason::from_timeout(code))
    }
}

#[doc(hidden)]
impl SendError {
    /// The response for a failure that concerns only this request.
    pub fn refusal(&self) -> Option<Refusal> {
        self.request_refusal().map(Refusal::from_current)
    }

    /// The reason code for our response, and the error for the log.
    pub fn into_reason(self) -> (Reason, String) {
        let (code, error) = self.into_reason_code();
        (Reason::from_code(code, Reason::BadAnswer), error)
    }
}

/// The trailers of a call that was cut after its response had begun.
pub fn trailers(reason: Reason) -> HeaderMap {
    grpc_status::trailers_of_cut_call(reason.into())
}
