//! The released names for sending a fast request, and for moving it to the general path.

use super::pool::SendError;
use crate::client::delivery::Awaited;
use crate::client::{self, Home, Pool, Received};
use crate::protocol::h1::{FastRequest, Source};
use bytes::Bytes;
use http::{HeaderValue, Response};
use policy::admission::retry::{Attempts, Repeat};
use std::net::SocketAddr;
use tokio::time::Instant;

/// The outcome of sending a fast request.
pub enum Answer {
    /// A response on the fast path.
    Plain(Source, Home),
    /// A response on the general path or an error, and the request as sent.
    Whole(Box<Result<Response<Received>, SendError>>, FastRequest),
    /// No pooled connection worked. The request is safe to send on the general path.
    NotSent(FastRequest),
}

/// [`Answer`] under the names of later releases.
pub enum FastOutcome {
    Fast(Source, Home),
    General(Box<Result<Response<Received>, SendError>>, FastRequest),
    NotSent(FastRequest),
}

#[doc(hidden)]
impl Pool {
    /// Sends a fast request on a pooled connection.
    pub fn call(
        &self,
        address: SocketAddr,
        request: FastRequest,
        repeatable: bool,
        now: Instant,
    ) -> impl Future<Output = Answer> + use<> {
        let pool = self.clone();
        let repeat = if repeatable { Repeat::AfterReuse } else { Repeat::Never };
        async move {
            match pool
                .send_fast_with(address, request, repeat, &mut Attempts::default(), &mut Awaited::default(), now)
                .await
            {
                client::FastOutcome::Fast(source, home) => Answer::Plain(source, home),
                client::FastOutcome::General(result, request) => {
                    Answer::Whole(Box::new(result.map_err(SendError::from_current)), request)
                }
                client::FastOutcome::NotSent(request) => Answer::NotSent(request),
            }
        }
    }
}

#[doc(hidden)]
impl FastRequest {
    /// Addresses the request to a pod's sidecar. `held` means that the activator has counted it.
    pub fn to_pod(&mut self, host: &str, offer: Option<&HeaderValue>, held: bool) {
        self.address_sidecar(host, None, offer, held);
    }

    /// True if it has no body and is [idempotent](crate::message::head::is_idempotent).
    pub fn is_retryable(&self) -> bool {
        self.repeat() != Repeat::Never && self.body_bytes() == 0
    }

    /// The released name of [`FastRequest::into_general`].
    pub fn into_whole(self) -> (http::request::Parts, Bytes) {
        self.into_general()
    }
}
