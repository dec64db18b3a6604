//! Waits for a request's body between routing and admission, in two cases.
//!
//! - A small body must arrive before its request takes a limited slot. Otherwise a client could occupy a pod by sending
//!   a head and nothing more.
//! - A streamed body with a size limit is read ahead if its request would wake the service, so that a body which
//!   exceeds the limit wakes nothing.

use super::context::{InboundRequest, Session};
use super::hold::Reservation;
use super::reject;
use crate::revision::Revision;
use http::Response;
use http_proxy::body::Body;
use http_proxy::body::held::HoldError;
use http_proxy::body::replay::ReplayBody;
use http_proxy::body::upload::Upload;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;
use tokio::time::Instant;

/// The highest size limit, in bytes, for which a streamed body is read ahead.
const READ_AHEAD_MAX: u64 = 2 << 20;
/// How long a stream may send nothing before reading ahead ends. Such a stream may be waiting for the response.
const QUIET: Duration = Duration::from_millis(250);
/// How many periods of [`QUIET`] reading ahead may take at most.
const QUIET_PERIODS_MAX: usize = 20;

/// Returns whether the request must [`wait`] for its body.
pub(super) fn is_awaited(session: &Session, revision: &Revision, body: &ReplayBody) -> bool {
    must_arrive_first(session, revision, body) || read_ahead_limit(session, revision).is_some()
}

/// Returns how many more bytes the size limit of a streamed body allows, if the body is to be read ahead.
fn read_ahead_limit(session: &Session, revision: &Revision) -> Option<u64> {
    // Only a rule's guards set a size limit, so a request without guards needs no further check.
    let _guards = session.matched.as_ref()?.rule.guards.as_ref()?;
    let limit = remaining_allowance(session)?;
    if limit > READ_AHEAD_MAX {
        return None;
    }
    let would_wake = !revision.is_plain() && revision.is_asleep();
    if would_wake { Some(limit) } else { None }
}

/// Returns how many more bytes the body's size limit allows.
fn remaining_allowance(session: &Session) -> Option<u64> {
    session.upload.as_ref().and_then(Upload::allowance)
}

/// Returns whether the whole body must arrive before the request takes a slot.
///
/// This applies only to a small body. A longer body, or one of unknown length, may be a stream that waits for the
/// response.
fn must_arrive_first(session: &Session, revision: &Revision, body: &ReplayBody) -> bool {
    body.fits_prefix() && session.activator.shared.behavior.await_small_bodies && revision.has_limit()
}

/// Waits for the body, unless that would exceed the limits on held requests. `Err` is the response to a request whose
/// body has failed.
pub(super) async fn wait(
    session: &Session,
    revision: &Revision,
    request: &InboundRequest,
) -> Result<(), Box<Response<Body>>> {
    let Some((body, reservation)) = request.body.streamed().zip(Reservation::take(revision)) else { return Ok(()) };
    if let Some(limit) = read_ahead_limit(session, revision) {
        for _ in 0..QUIET_PERIODS_MAX {
            let allowance_before = remaining_allowance(session);
            // One byte beyond the limit shows that the body is too large.
            match tokio::time::timeout(QUIET, body.read_ahead(limit as usize + 1)).await {
                Ok(Ok(_finished)) => break,
                Ok(Err(_body_error)) => return Err(body_failed(session, revision)),
                Err(_timed_out) => {}
            }
            let is_quiet = remaining_allowance(session) == allowance_before;
            if is_quiet {
                break;
            }
        }
    }
    if !must_arrive_first(session, revision, body) {
        return Ok(());
    }

    let mut held = reservation.hold(revision, request.held_parts(), session.log_bytes());
    // `poll_failed` also reads the body, and stays pending once the body is complete. The wait ends then, or when there
    // is no memory to buffer more of the body.
    let reading = poll_fn(|cx| match held.memory.poll_failed(cx) {
        Poll::Pending if held.memory.is_reading() => Poll::Pending,
        Poll::Pending | Poll::Ready(HoldError::NoMemory) => Poll::Ready(Ok(())),
        Poll::Ready(error @ HoldError::Client) => Poll::Ready(Err(error)),
    });
    let deadline = deadline(session, revision);
    tokio::select! {
        biased;
        read = reading => {
            if read.is_ok() {
                return Ok(());
            }
        }
        () = session.downstream.worker.wheel().sleep_until(deadline) => {
            if let Some(upload) = &session.upload {
                upload.time_out();
            }
        }
    }
    Err(body_failed(session, revision))
}

/// Returns when a small body must have arrived. The body timeout alone would let a client send one byte a minute.
fn deadline(session: &Session, revision: &Revision) -> Instant {
    let (timeouts, _progress_timeout) = revision.timeouts();
    let deadline = session.arrived + timeouts.total.min(session.activator.shared.config.wait_max);
    session.rule_deadline().map_or(deadline, |rule_deadline| rule_deadline.min(deadline))
}

/// Returns the response to a failed body. Unless the body was too large or too slow, its client has left.
fn body_failed(session: &Session, revision: &Revision) -> Box<Response<Body>> {
    Box::new(reject::after_upload(session, revision, Refusal::new(ReasonCode::ClientGone)))
}
