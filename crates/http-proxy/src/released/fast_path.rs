//! The released names for sending a fast request, and for moving it to the general path.

use crate::client::abandoned::Awaited;
use crate::client::{FastOutcome, Home, Pool, Received, SendError};
use crate::protocol::h1::{FastRequest, Source};
use bytes::Bytes;
use http::Response;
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
                FastOutcome::Fast(source, home) => Answer::Plain(source, home),
                FastOutcome::General(result, request) => Answer::Whole(result, request),
                FastOutcome::NotSent(request) => Answer::NotSent(request),
            }
        }
    }
}

#[doc(hidden)]
impl FastRequest {
    /// The released name of [`FastRequest::into_general`].
    pub fn into_whole(self) -> (http::request::Parts, Bytes) {
        self.into_general()
    }
}
