//! Between routing and admission: a small body must arrive before its request takes a limited slot.
//! Otherwise a client could occupy a pod by sending a head and nothing more.

use super::context::{InboundRequest, Session};
use super::reject;
use crate::revision::Revision;
use http::Response;
use plumbing::body::Body;
use plumbing::body::replay::Filled;
use plumbing::internal::{Charge, HeldMemory, memory_of_fields};
use plumbing::message::reason::Reason;
use plumbing::message::view::RequestHead;
use plumbing::server::refuse::Refusal;
use std::future::poll_fn;
use std::task::Poll;

/// A longer body, or one of unknown length, may be a stream that waits for the response.
pub(super) fn is_awaited(session: &Session, revision: &Revision, request: &InboundRequest) -> bool {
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
    let mut place = Charge::new(revision.budgets.requests.clone());
    if !place.resize(1) {
        return Ok(());
    }
    let head_bytes = memory_of_fields(&request.parts.headers) + request.parts.target().len();
    let mut memory =
        HeldMemory::new(&revision.budgets.bytes, head_bytes, request.body.clone(), request.interim.clone());
    let reading = poll_fn(|cx| match memory.poll_failed(cx) {
        Poll::Pending if !memory.is_reading() => Poll::Ready(Ok(Filled::Whole)),
        polled => polled,
    });
    // The body timeout alone would let a client send one byte a minute.
    let deadline = session.arrived + revision.timeouts().total.min(session.activator.shared.config.wait_max);
    let deadline = session.deadline().map_or(deadline, |of_route| of_route.min(deadline));
    tokio::select! {
        biased;
        read = reading => if read.is_ok() { return Ok(()) },
        () = session.downstream.worker.wheel().sleep_until(deadline) => session.upload.iter().for_each(|it| it.time_out()),
    }
    Err(Box::new(reject::routed(session, revision, Refusal::new(Reason::ClientGone))))
}
