//! Waits for a small body before its request is admitted and takes a limited slot. Otherwise a client could occupy the
//! app by sending a head and nothing more.

use super::context::RequestContext;
use super::receive::InboundRequest;
use super::reject::Rejection;
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::body::replay::{PREFIX_BYTES_MAX, ReplayBody};
use http_proxy::message::fields::Fields;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use std::future::poll_fn;

/// Returns whether the request's body must arrive before the request is admitted.
#[inline]
pub(super) fn is_awaited(ctx: &RequestContext<'_>, head: &Fields, request: &InboundRequest) -> bool {
    if request.upload.is_none() || ctx.sidecar.limiter.is_none() || !ctx.sidecar.settings.await_small_bodies {
        return false;
    }
    // An activator has already waited for the body of a request that it offers.
    if ctx.offer.is_some() {
        return false;
    }
    // Admission refuses the request anyway while file descriptors are scarce.
    if ctx.downstream.fds_scarce {
        return false;
    }
    // With `Expect`, the app decides whether the body is sent.
    if head.has(Name::Expect) {
        return false;
    }
    // A longer body, or a body of unknown length, may be a stream that waits for the response.
    request.body.size_hint().upper().is_some_and(|bytes| bytes <= PREFIX_BYTES_MAX as u64)
}

/// Reads the body into a buffer, and replaces `request.body` with a body that replays the buffer. If there is no memory
/// for the buffer, the request goes on unbuffered.
pub(super) async fn wait(ctx: &mut RequestContext<'_>, request: &mut InboundRequest) -> Result<(), Rejection> {
    let body = std::mem::replace(&mut request.body, Body::empty());
    // Only an empty body gets no buffer.
    let Some(body) = ReplayBody::for_retry(body, PREFIX_BYTES_MAX) else { return Ok(()) };
    let filled = ctx.within_deadlines(poll_fn(|cx| body.poll_fill(cx))).await?;
    filled.map_err(|_| ReasonCode::Malformed)?;
    request.body = Body::rewound(Some(&body));
    Ok(())
}
