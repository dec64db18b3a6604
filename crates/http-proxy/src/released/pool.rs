//! The released ways to send a request through the pool, whose errors are text.

use crate::body::Body;
use crate::client::delivery::Delivery;
use crate::client::{self, Greeting, Pool, Received};
use crate::message::reason_code::ReasonCode;
use crate::protocol::cause::{Cause, REQUEST_HEAD_TOO_LARGE};
use crate::protocol::h1::{Break, Hold, Interim};
use crate::server::refusal::Refusal;
use http::{Request, Response, Version, request};
use policy::admission::retry::Repeat;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Default)]
pub struct SendOptions {
    /// The request is idempotent and has no body, so it can be retried.
    pub repeatable: bool,
    /// Reuse connections that the server may be about to close, as Knative does. This occasionally
    /// loses a non-retryable request.
    pub trusting: bool,
    /// How long to retry refused connections. If non-zero, a `repeatable` request is also retried
    /// once after a new connection has failed.
    pub patience: Duration,
    /// Forwards 1xx responses to the client.
    pub interim: Option<Interim>,
    /// How long the body of a request with `Expect` is withheld.
    pub hold: Hold,
    /// A lower limit on the response head's size in bytes than the default (HTTP/1 only).
    pub head_bytes_max: Option<usize>,
    /// Set when the request first gets a connection.
    pub connected: Option<Arc<OnceLock<Instant>>>,
}

impl SendOptions {
    fn into_delivery(self, is_to_app: bool) -> Delivery {
        let SendOptions { repeatable, trusting, patience, interim, hold, head_bytes_max, connected } = self;
        let repeat = match (repeatable, patience.is_zero()) {
            (false, _) => Repeat::Never,
            (true, true) => Repeat::AfterReuse,
            (true, false) => Repeat::Once,
        };
        Delivery {
            reuses_unproven: trusting,
            connect_retry: patience,
            is_to_app,
            interim,
            hold,
            head_bytes_max,
            connected,
            ..Delivery::new(repeat)
        }
    }
}

/// Why a request got no response.
pub enum SendError {
    /// Nothing was sent, so any request is safe to retry.
    NotSent { error: String },
    /// The request was sent, or may have been.
    Broken { error: String, at: Break },
    /// An HTTP/1 request without a body reached a server that speaks only HTTP/2.
    OtherVersion { head: Box<request::Parts> },
}

impl SendError {
    /// `head` is called for the error that gives the request back.
    pub(super) fn from_current(error: client::SendError, head: impl FnOnce() -> request::Parts) -> SendError {
        match error {
            client::SendError::NotSent { cause } => SendError::NotSent { error: cause.to_string() },
            client::SendError::Broken { cause, at } => SendError::Broken { error: cause.to_string(), at },
            client::SendError::OtherVersion => SendError::OtherVersion { head: Box::new(head()) },
        }
    }

    /// The server did not process the request, but the request cannot be retried here.
    pub fn unprocessed() -> SendError {
        SendError::Broken { error: Cause::Unprocessed.to_string(), at: Break::BeforeAnswer }
    }

    /// The response for a failure that concerns only this request and not the server's health: a refused stream or an
    /// oversized head.
    pub fn request_refusal(&self) -> Option<Refusal> {
        let SendError::Broken { error, at } = self else { return None };
        // This type has only the text of its cause.
        if error.starts_with(REQUEST_HEAD_TOO_LARGE) {
            return Some(Refusal::request_head_too_large(error.clone()));
        }
        let causes = [Cause::Unprocessed, Cause::ResponseHeadTooLarge, Cause::TooManyResponseFields];
        let cause = causes.into_iter().find(|cause| cause.to_string() == *error)?;
        Refusal::for_request_error(&client::SendError::Broken { cause, at: *at })
    }

    /// The reason code for our response, and the error for the log.
    pub fn into_reason_code(self) -> (ReasonCode, String) {
        let current = match self {
            SendError::NotSent { error } => client::SendError::NotSent { cause: error.into() },
            SendError::Broken { error, at } => client::SendError::Broken { cause: error.into(), at },
            SendError::OtherVersion { .. } => client::SendError::OtherVersion,
        };
        (current.reason_code(), current.to_string())
    }
}

#[doc(hidden)]
impl Pool {
    /// True if the server at `address` replies to the HTTP/2 preface with SETTINGS.
    pub async fn speaks_http2(&self, address: SocketAddr) -> bool {
        self.probe_protocol(address, Version::HTTP_2).await == Greeting::Http2
    }

    async fn send_with(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        mut delivery: Delivery,
    ) -> Result<Response<Received>, SendError> {
        let (parts, body) = request.into_parts();
        let sent = self.deliver(address, Request::from_parts(parts.clone(), body), &mut delivery).await;
        sent.map_err(|error| SendError::from_current(error, || parts))
    }

    /// Sends a request as [`Pool::deliver`] does.
    pub async fn send(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        options: SendOptions,
    ) -> Result<Response<Received>, SendError> {
        self.send_with(address, request, options.into_delivery(false)).await
    }

    /// Sends a request to an app, which unlike a sidecar may serve only a few connections at a time.
    pub async fn send_to_app(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        options: SendOptions,
    ) -> Result<Response<Received>, SendError> {
        self.send_with(address, request, options.into_delivery(true)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_frozen_error_gives_the_same_response_as_the_current_one() {
        let causes = [
            Cause::ConnectTimeout(([127, 0, 0, 1], 80).into()),
            Cause::Unprocessed,
            Cause::RequestHeadTooLarge { limit: 8192 },
            Cause::ResponseHeadTooLarge,
            Cause::TooManyResponseFields,
            Cause::from("EOF"),
        ];
        for cause in causes {
            let current = client::SendError::Broken { cause, at: Break::Answer };
            let refusal = Refusal::for_request_error(&current);
            let reason = (current.reason_code(), current.to_string());
            let frozen = SendError::from_current(current, || http::Request::new(()).into_parts().0);
            assert_eq!(frozen.request_refusal(), refusal);
            assert_eq!(frozen.into_reason_code(), reason);
        }
    }
}
