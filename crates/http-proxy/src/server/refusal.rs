//! Builds our error responses.

use crate::body::Body;
use crate::message::reason_code::ReasonCode;
use crate::protocol::http2::RefuseStream;
use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS};
use http::{Response, StatusCode};
use policy::admit::Refused;
use std::borrow::Cow;
use std::time::Duration;

/// The text of [`Refusal::unprocessed`].
pub(crate) const UNPROCESSED: &str = "the app did not process the request; it is safe to retry";

/// The text of [`ReasonCode::HeldBytesFull`] when the codec refuses a head.
pub(crate) const NO_MEMORY_FOR_HEAD: &str = "no memory left for large request heads";

/// Why a request gets a response of ours instead of the app's.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::headers;

    #[test]
    fn every_response_of_ours_names_its_reason() {
        for &reason in ReasonCode::ALL {
            let response = Refusal::new(reason).response();
            assert_eq!(response.status(), reason.status());
            assert_eq!(response.headers()[headers::REASON], reason.name());
        }
    }
}
