//! Builds our error responses, and maps each reason to its status.

use crate::body::Body;
use crate::message::headers;
use crate::message::reason::Reason;
use crate::protocol::http2::RefuseStream;
use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS};
use http::{Response, StatusCode};
use policy::admit::Refused;
use std::borrow::Cow;
use std::time::Duration;

/// The text of [`Refusal::unprocessed`].
pub(crate) const UNPROCESSED: &str = "the app did not process the request; it is safe to retry";

/// The text of [`Reason::HeldBytesFull`] when the codec refuses a head.
pub(crate) const NO_MEMORY_FOR_HEAD: &str = "no memory left for large request heads";

/// Why a request gets a response of ours instead of the app's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The stable code.
    pub reason: Reason,
    /// One sentence for the client; no internal address in it.
    pub text: Cow<'static, str>,
    /// The value of `Retry-After`.
    pub retry_after: Option<Duration>,
    /// True: this connection is closed after the response.
    pub close: bool,
    /// The reason's status, unless strict mode needs Knative's.
    pub status: StatusCode,
}

impl Refusal {
    /// With the reason's own text.
    pub fn new(reason: Reason) -> Refusal {
        Refusal {
            reason,
            text: Cow::Borrowed(default_text(reason)),
            retry_after: default_retry(reason),
            close: false,
            status: reason.status(),
        }
    }

    /// With a more specific text.
    pub fn because(reason: Reason, text: impl Into<Cow<'static, str>>) -> Refusal {
        Refusal { text: text.into(), ..Refusal::new(reason) }
    }

    /// For a request that upstream refused and that we cannot retry. HTTP/2
    /// clients get REFUSED_STREAM, others 503.
    pub fn unprocessed() -> Refusal {
        let refusal = Refusal::because(Reason::ConnectFailed, UNPROCESSED);
        Refusal { status: StatusCode::SERVICE_UNAVAILABLE, retry_after: Some(Duration::from_secs(1)), ..refusal }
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
        matches!(self.reason, Reason::FirstByteTimeout | Reason::IdleTimeout | Reason::TotalTimeout)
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
        fields.insert(headers::REASON, HeaderValue::from_static(self.reason.code()));
        if let Some(span) = self.retry_after {
            fields.insert(RETRY_AFTER, HeaderValue::from(span.as_secs().max(1)));
        }
        if self.close {
            fields.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if self.text == UNPROCESSED {
            response.extensions_mut().insert(RefuseStream);
        }
        response
    }
}

impl From<Refused> for Refusal {
    fn from(why: Refused) -> Refusal {
        Refusal::new(match why {
            Refused::QueueFull => Reason::QueueFull,
            Refused::StartFailed => Reason::StartFailed,
            Refused::StartTimeout => Reason::StartTimeout,
            Refused::RevisionRemoved => Reason::RevisionRemoved,
            Refused::Draining => Reason::Draining,
        })
    }
}

pub(crate) fn default_text(reason: Reason) -> &'static str {
    match reason {
        Reason::NoRoute => "no service matches this host",
        Reason::QueueFull => "pending request queue full",
        Reason::HeldBytesFull => "no memory left for waiting requests",
        Reason::WaitTimeout => "no instance had a free slot within the wait limit",
        Reason::FirstByteTimeout | Reason::IdleTimeout | Reason::TotalTimeout => "request timeout",
        Reason::StartFailed => "the service cannot be started",
        Reason::StartTimeout => "the service did not become ready in time",
        Reason::ConnectFailed => "the app cannot be reached",
        Reason::ResetBeforeAnswer => "the app closed the connection before responding",
        Reason::BadAnswer => "the app's response is not valid HTTP",
        Reason::Draining => "shutting down",
        Reason::Malformed => "the request cannot be forwarded",
        Reason::FdLimit => "too many open connections",
        Reason::NoRoom => "the limit on instances is reached",
        Reason::UpgradeTimeout => "the upgraded connection timed out",
        Reason::RevisionRemoved => "the service was removed",
        Reason::WakeLimited => "too many services woken by this caller",
        Reason::ClientGone => "the client left",
    }
}

/// One second for overload, where a retry may succeed.
fn default_retry(reason: Reason) -> Option<Duration> {
    match reason {
        Reason::QueueFull
        | Reason::HeldBytesFull
        | Reason::WaitTimeout
        | Reason::FdLimit
        | Reason::NoRoom
        | Reason::Draining
        | Reason::StartFailed
        | Reason::StartTimeout
        | Reason::WakeLimited => Some(Duration::from_secs(1)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_response_of_ours_names_its_reason() {
        for &reason in Reason::ALL {
            let response = Refusal::new(reason).response();
            assert_eq!(response.status(), reason.status());
            assert_eq!(response.headers()[headers::REASON], reason.code());
        }
    }

    #[test]
    fn each_reason_has_its_page() {
        let local = crate::message::reason::LocalReason::ALL.iter().map(|reason| reason.code());
        let others = [crate::internal::BODY_TIMEOUT, crate::internal::SEND_TIMEOUT];
        for code in Reason::ALL.iter().map(|reason| reason.code()).chain(local).chain(others) {
            let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reasons/");
            let page = std::path::Path::new(page).join(format!("{code}.md"));
            assert!(page.is_file(), "{} is missing", page.display());
        }
    }
}
