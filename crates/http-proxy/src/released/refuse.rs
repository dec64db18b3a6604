//! The released `Refusal`, which holds the frozen [`Reason`].

use super::reason::Reason;
use crate::body::Body;
use crate::protocol::cause::UNPROCESSED;
use crate::server::refusal as current;
use http::{Response, StatusCode};
use policy::admit::Refused;
use std::borrow::Cow;
use std::time::Duration;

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
        Refusal::from_current(current::Refusal::new(reason.into()))
    }

    /// With a more specific text.
    pub fn because(reason: Reason, text: impl Into<Cow<'static, str>>) -> Refusal {
        Refusal { text: text.into(), ..Refusal::new(reason) }
    }

    /// For a request that upstream refused and that we cannot retry. HTTP/2
    /// clients get REFUSED_STREAM, others 503.
    pub fn unprocessed() -> Refusal {
        Refusal::from_current(current::Refusal::unprocessed())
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
        current::Refusal::from(self.clone()).response()
    }

    pub(super) fn from_current(refusal: current::Refusal) -> Refusal {
        let current::Refusal { reason, text, retry_after, close, status, .. } = refusal;
        Refusal { reason: Reason::from_code(reason, Reason::Malformed), text, retry_after, close, status }
    }
}

impl From<Refused> for Refusal {
    fn from(why: Refused) -> Refusal {
        Refusal::from_current(why.into())
    }
}

impl From<Refusal> for current::Refusal {
    fn from(Refusal { reason, text, retry_after, close, status }: Refusal) -> current::Refusal {
        let is_unprocessed = text == UNPROCESSED;
        current::Refusal { reason: reason.into(), text, retry_after, close, status, is_unprocessed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::convert::RefuseStream;
    use crate::message::headers::REASON;

    #[test]
    fn a_released_refusal_keeps_its_reason_and_its_response() {
        for &reason in Reason::ALL {
            let refusal = Refusal::new(reason);
            assert_eq!(refusal.reason, reason);
            assert_eq!(refusal.response().status(), reason.status());
            assert_eq!(refusal.response().headers()[REASON], reason.code());
        }
        assert!(Refusal::unprocessed().response().extensions().get::<RefuseStream>().is_some());
    }
}
