//! Turns a failure in any phase into an error response, and counts it.
//!
//! There are two kinds. [`refuse`] is for a service that could not serve the request: the revision counts it, and
//! strict mode gives Knative's response. [`by_policy`] is for a refusal that is the same in both modes, such as a
//! guard's: it counts only in the activator's metrics.

use super::context::{RequestContext, Session};
use super::respond;
use crate::Activator;
use crate::revision::Revision;
use http::{Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::body::upload::Upload;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::response::Reply;
use http_proxy::server::refusal::Refusal;

/// Knative's text for a timeout, which the default mode uses too.
const TIMEOUT_TEXT: &str = "activator request timeout";

/// Ends an admitted request with an error.
pub(super) fn reject(ctx: &mut RequestContext, refusal: Refusal) -> Reply<Body> {
    ctx.mark_responded();
    ctx.stop_watching_for_departure();
    let response = after_upload(&ctx.session, &ctx.revision, refusal);
    respond::finish(&mut ctx.session, response)
}

/// Like [`refuse`], for a request whose body may have been read. A body that was too large or too slow is the real
/// cause of the failure, so its reason replaces `refusal`.
pub(super) fn after_upload(session: &Session, revision: &Revision, refusal: Refusal) -> Response<Body> {
    if session.upload.as_ref().is_some_and(Upload::is_too_large) {
        return body_too_large(session);
    }
    if session.upload.as_ref().is_some_and(Upload::has_timed_out) {
        revision.note_failure(ReasonCode::BodyTimeout);
        return by_policy(session, Refusal::new(ReasonCode::BodyTimeout).closing());
    }
    refuse(&session.activator, Some(revision), refusal)
}

/// Counts a refusal and builds its response. A `Retry-After` is replaced with the revision's estimate.
pub(super) fn refuse(activator: &Activator, revision: Option<&Revision>, mut refusal: Refusal) -> Response<Body> {
    if let Some(retry_after) = &mut refusal.retry_after
        && let Some(revision) = revision
    {
        *retry_after = revision.retry_after();
    }
    activator.shared.metrics.responded(refusal.reason);
    if let Some(revision) = revision {
        revision.note_failure(refusal.reason);
    }
    tracing::debug!(reason = %refusal.reason, "refused a request");
    if activator.shared.behavior.knative_responses { as_knative(refusal) } else { refusal.response() }
}

/// Like [`refuse`], for a request that has no revision.
#[inline]
pub(super) fn without_revision(session: &Session, refusal: Refusal) -> Response<Body> {
    refuse(&session.activator, None, refusal)
}

/// Counts a refusal in the activator's metrics alone, and builds its response.
#[cold]
pub(super) fn by_policy(session: &Session, refusal: impl Into<Refusal>) -> Response<Body> {
    let refusal = refusal.into();
    session.activator.shared.metrics.responded(refusal.reason);
    refusal.response()
}

/// Refuses a body that is too large. The response closes the connection, so that the rest of the body need not be read.
pub(super) fn body_too_large(session: &Session) -> Response<Body> {
    by_policy(session, Refusal::new(ReasonCode::BodyTooLarge).closing())
}

pub(super) fn timed_out(reason: ReasonCode) -> Refusal {
    Refusal::because(reason, TIMEOUT_TEXT)
}

/// Builds the response that Knative's activator gives in the same case.
fn as_knative(refusal: Refusal) -> Response<Body> {
    match refusal.reason {
        ReasonCode::RevisionRemoved => {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            response
        }
        // Knative has no wait limit apart from the request timeout.
        ReasonCode::WaitTimeout | ReasonCode::NoRoom => {
            let mut timeout = timed_out(ReasonCode::TotalTimeout).with_status(refusal.status);
            timeout.close = refusal.close;
            timeout.response()
        }
        _ => refusal.response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn text(refusal: Refusal) -> (StatusCode, Bytes) {
        use http_body::Body as _;
        let response = as_knative(refusal);
        let status = response.status();
        let mut body = response.into_body();
        let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
        let frame = std::pin::Pin::new(&mut body).poll_frame(&mut cx);
        let std::task::Poll::Ready(frame) = frame else { return (status, Bytes::new()) };
        (status, frame.and_then(|frame| frame.ok()?.into_data().ok()).unwrap_or_default())
    }

    #[test]
    fn error_bodies_match_knatives() {
        let late = Refusal::new(ReasonCode::WaitTimeout).with_status(StatusCode::GATEWAY_TIMEOUT);
        assert_eq!(text(late), (StatusCode::GATEWAY_TIMEOUT, Bytes::from(TIMEOUT_TEXT)));
        let passed = timed_out(ReasonCode::FirstByteTimeout);
        assert_eq!(text(passed), (StatusCode::GATEWAY_TIMEOUT, Bytes::from(TIMEOUT_TEXT)));
        let gone = Refusal::new(ReasonCode::RevisionRemoved);
        assert_eq!(text(gone), (StatusCode::INTERNAL_SERVER_ERROR, Bytes::new()));
        let full = Refusal::new(ReasonCode::QueueFull);
        assert_eq!(text(full), (StatusCode::SERVICE_UNAVAILABLE, Bytes::from("pending request queue full\n")));
    }
}
