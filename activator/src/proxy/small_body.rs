//! Between routing and admission: a small body must arrive before its request takes a limited slot.
//! Otherwise a client could occupy a pod by sending a head and nothing more. Likewise, a streamed
//! body that exceeds its limit must not wake the service.

use super::context::{InboundRequest, Session};
use super::hold::{Holding, Place};
use super::reject;
use crate::revision::Revision;
use http::Response;
use http_proxy::admission::memory::of_fields as memory_of_fields;
use http_proxy::body::Body;
use http_proxy::body::held::HoldError;
use http_proxy::body::upload::Upload;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

/// The highest limit up to which a streamed body is buffered before it wakes the service.
const READ_AHEAD_MAX: u64 = 2 << 20;
/// A stream that is quiet for this long may be waiting for the response.
const QUIET: Duration = Duration::from_millis(250);
/// How many of those a wake-up is put off at most.
const QUIET_SPANS_MAX: usize = 20;

pub(super) fn is_awaited(session: &Session, revision: &Revision, request: &InboundRequest) -> bool {
    request.body.is_some() && (is_small(session, revision, request) || limit_to_wake(session, revision).is_some())
}

/// The limit of a streamed body whose request would begin a wake-up.
fn limit_to_wake(session: &Session, revision: &Revision) -> Option<u64> {
    session.matched.as_ref()?.rule.guards.as_ref()?;
    let limit = session.upload.as_ref()?.allowance()?;
    (limit <= READ_AHEAD_MAX && revision.plain.is_none() && revision.is_asleep()).then_some(limit)
}

/// A longer body, or one of unknown length, may be a stream that waits for the response.
fn is_small(session: &Session, revision: &Revision, request: &InboundRequest) -> bool {
    request.body.as_ref().is_some_and(|body| body.fits_prefix())
        && session.activator.shared.behavior.await_small_bodies
        && revision.has_limit()
}

/// Waits for the body, unless that would exceed the limits on held requests.
pub(super) async fn wait(
    session: &Session,
    revision: &Revision,
    request: &InboundRequest,
) -> Result<(), Box<Response<Body>>> {
    let Some(place) = Place::take(revision) else { return Ok(()) };
    if let Some((limit, body)) = limit_to_wake(session, revision).zip(request.body.as_ref()) {
        let allowance = || session.upload.as_ref().and_then(Upload::allowance);
        for _ in 0..QUIET_SPANS_MAX {
            let before = allowance();
            match tokio::time::timeout(QUIET, body.read_ahead(limit as usize + 1)).await {
                Ok(Err(_)) => return Err(failed(session, revision)),
                Err(_) if allowance() != before => {}
                _ => break,
            }
        }
    }
    if !is_small(session, revision, request) {
        return Ok(());
    }
    let head_bytes = memory_of_fields(&request.parts.headers) + request.parts.target().len();
    let holding = Holding { head_bytes, body: request.body.clone(), client: request.interim.clone() };
    let mut held = place.hold(revision, holding, session.log_bytes());
    let reading = poll_fn(|cx| match held.memory.poll_failed(cx) {
        Poll::Pending if held.memory.is_reading() => Poll::Pending,
        Poll::Pending | Poll::Ready(HoldError::NoMemory) => Poll::Ready(Ok(())),
        Poll::Ready(error @ HoldError::Client) => Poll::Ready(Err(error)),
    });
    let (timeouts, _) = revision.timeouts();
    // The body timeout alone would let a client send one byte a minute.
    let deadline = session.arrived + timeouts.total.min(session.activator.shared.config.wait_max);
    let deadline = session.deadline().map_or(deadline, |of_route| of_route.min(deadline));
    tokio::select! {
        biased;
        read = reading => if read.is_ok() { return Ok(()) },
        () = session.downstream.worker.wheel().sleep_until(deadline) => session.upload.iter().for_each(|it| it.time_out()),
    }
    Err(failed(session, revision))
}

fn failed(session: &Session, revision: &Revision) -> Box<Response<Body>> {
    Box::new(reject::routed(session, revision, Refusal::new(ReasonCode::ClientGone)))
}
