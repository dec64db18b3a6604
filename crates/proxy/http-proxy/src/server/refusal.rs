//! Builds our error responses.

use crate::body::Body;
use crate::client::SendError;
use crate::message::convert::{HangUp, RefuseStream};
use crate::message::grpc_status;
use crate::message::name::Name;
use crate::message::reason_code::ReasonCode;
use crate::message::response::Reply;
use crate::protocol::cause::{Cause, UNPROCESSED};
use crate::server::downstream::Downstream;
use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS};
use http::{Response, StatusCode};
use policy::admission::admit::Refused;
use std::borrow::Cow;
use std::time::Duration;

/// The text of [`ReasonCode::HeldBytesFull`] when the codec refuses a head.
pub(crate) const NO_MEMORY_FOR_HEAD: &str = "no memory left for large request heads";

/// Why a request gets a response of ours instead of the app's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The stable code.
    pub reason: ReasonCode,
    /// One sentence for the client; no internal address in it.
    pub text: Cow<'static, str>,
    /// The value of `Retry-After`.
    pub retry_after: Option<Duration>,
    /// True: this connection is closed after the response.
    pub close: bool,
    /// The reason's status, unless strict mode needs Knative's.
    pub status: StatusCode,
    /// An HTTP/2 client gets REFUSED_STREAM instead of the response.
    pub(crate) is_unprocessed: bool,
}

impl Refusal {
    /// With the reason's own text.
    pub fn new(reason: ReasonCode) -> Refusal {
        Refusal {
            reason,
            text: Cow::Borrowed(reason.text()),
            retry_after: reason.retry_after(),
            close: false,
            status: reason.status(),
            is_unprocessed: false,
        }
    }

    /// With a more specific text.
    pub fn because(reason: ReasonCode, text: impl Into<Cow<'static, str>>) -> Refusal {
        Refusal { text: text.into(), ..Refusal::new(reason) }
    }

    /// For a request that upstream refused and that we cannot retry. HTTP/2
    /// clients get REFUSED_STREAM, others 503.
    pub fn unprocessed() -> Refusal {
        let refusal = Refusal::because(ReasonCode::ConnectFailed, UNPROCESSED);
        Refusal {
            status: StatusCode::SERVICE_UNAVAILABLE,
            retry_after: Some(Duration::from_secs(1)),
            is_unprocessed: true,
            ..refusal
        }
    }

    /// The response to an upstream error that concerns only this request, and not the server's health: a refused
    /// stream or an oversized head.
    pub fn for_request_error(error: &SendError) -> Option<Refusal> {
        let SendError::Broken { cause, .. } = error else { return None };
        match cause {
            Cause::Unprocessed => Some(Refusal::unprocessed()),
            Cause::RequestHeadTooLarge { .. } => Some(Refusal::request_head_too_large(cause.to_string())),
            Cause::ResponseHeadTooLarge | Cause::TooManyResponseFields => {
                Some(Refusal::because(ReasonCode::BadAnswer, cause.to_string()))
            }
            Cause::ConnectTimeout(_) | Cause::Other(_) => None,
        }
    }

    pub(crate) fn request_head_too_large(text: String) -> Refusal {
        Refusal::because(ReasonCode::Malformed, text).with_status(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE)
    }

    /// With another status than the reason's own.
    pub fn with_status(mut self, status: StatusCode) -> Refusal {
        self.status = status;
        self
    }

    /// Closes the connection after the response.
    pub fn closing(mut self) -> Refusal {
        self.close = true;
        self
    }

    /// True if a request timeout expired.
    pub fn is_timeout(&self) -> bool {
        matches!(self.reason, ReasonCode::FirstByteTimeout | ReasonCode::IdleTimeout | ReasonCode::TotalTimeout)
    }

    pub fn response(&self) -> Response<Body> {
        let mut text = self.text.clone().into_owned();
        // Knative sends a timeout's text bare.
        let timeout = self.is_timeout();
        if !timeout {
            text.push('\n');
        }
        let mut response = Response::new(Body::full(Bytes::from(text)));
        *response.status_mut() = self.status;
        let fields = response.headers_mut();
        fields.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        if !timeout {
            fields.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        }
        self.reason.set_header(fields);
        if let Some(span) = self.retry_after {
            fields.insert(RETRY_AFTER, HeaderValue::from(span.as_secs().max(1)));
        }
        if self.close {
            fields.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if self.is_unprocessed {
            response.extensions_mut().insert(RefuseStream);
        }
        response
    }
}

impl From<ReasonCode> for Refusal {
    fn from(reason: ReasonCode) -> Refusal {
        Refusal::new(reason)
    }
}

impl From<Refused> for Refusal {
    fn from(why: Refused) -> Refusal {
        Refusal::new(match why {
            Refused::QueueFull => ReasonCode::QueueFull,
            Refused::StartFailed => ReasonCode::StartFailed,
            Refused::StartTimeout => ReasonCode::StartTimeout,
            Refused::RevisionRemoved => ReasonCode::RevisionRemoved,
            Refused::Draining => ReasonCode::Draining,
        })
    }
}

/// The response to a request that the app never saw, and that its client should send on a new connection.
///
/// An HTTP/2 client gets REFUSED_STREAM. A kept HTTP/1 connection closes without a response, as if its server had gone
/// a moment earlier, because that is when clients and proxies retry. Any other client gets 503.
pub fn send_elsewhere(downstream: &Downstream) -> Response<Body> {
    let text = Cow::Borrowed("the app has gone; another pod may serve a new connection");
    let is_http1 = downstream.http2_requests().is_none();
    let mut response = Refusal { text, close: is_http1, ..Refusal::unprocessed() }.response();
    if is_http1 && downstream.is_reused() {
        response.extensions_mut().insert(HangUp);
    }
    response
}

/// Converts an error response of ours to gRPC's trailers-only form: status 200, with the outcome in `grpc-status`.
/// Handbacks and upstream responses are unchanged.
#[inline]
pub fn as_grpc(reply: Reply<Body>) -> Reply<Body> {
    let Some(reason) = reply.head.get(Name::Reason).and_then(ReasonCode::from_name) else { return reply };
    if reason.grpc_status().is_none() || reply.head.has(Name::Handback) || grpc_status::is_call(&reply.head) {
        return reply;
    }
    let Reply { mut head, body } = reply;
    head.set_status(StatusCode::OK);
    head.remove(Name::Connection);
    head.remove_header(X_CONTENT_TYPE_OPTIONS.as_str());
    head.set(Name::ContentType, b"application/grpc");
    grpc_status::set(&mut head, reason);
    Reply { head, body: body.emptied() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::headers;
    use crate::message::headers::{HANDBACK, REASON};

    #[test]
    fn every_response_of_ours_names_its_reason() {
        for &reason in ReasonCode::ALL {
            let response = Refusal::new(reason).response();
            assert_eq!(response.status(), reason.status());
            assert_eq!(response.headers()[headers::REASON], reason.name());
        }
    }

    fn as_grpc(response: Response<Body>) -> Response<Body> {
        super::as_grpc(response.into()).into()
    }

    #[test]
    fn each_reason_has_a_status_and_what_is_not_ours_stays() {
        for &reason in ReasonCode::ALL {
            let response = as_grpc(Refusal::new(reason).response());
            if reason.grpc_status().is_none() {
                assert!(response.status() == reason.status() && !response.headers().contains_key("grpc-status"));
                continue;
            }
            assert_eq!(response.status(), StatusCode::OK);
            assert!(response.headers()["grpc-status"] != "0" && response.headers()[REASON] == reason.name());
        }
        let mut app = Response::new(Body::empty());
        *app.status_mut() = StatusCode::NOT_FOUND;
        assert_eq!(as_grpc(app).status(), StatusCode::NOT_FOUND);
        let mut back = Refusal::new(ReasonCode::QueueFull).response();
        back.headers_mut().insert(HANDBACK, HeaderValue::from_static("n full"));
        assert_eq!(as_grpc(back).status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}
