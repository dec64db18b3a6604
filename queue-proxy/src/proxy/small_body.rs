//! Before admission: a small body must arrive before its request takes a limited slot. Otherwise a
//! client could occupy the app by sending a head and nothing more.

use super::context::RequestContext;
use super::receive::InboundRequest;
use super::reject::Rejection;
use http_proxy::body::Body;
use http_proxy::body::replay::{PREFIX_BYTES_MAX, ReplayBody};
use http_proxy::message::flags::HeaderFlags;
use http_proxy::message::reason_code::ReasonCode;
use hyper::body::Body as _;
use std::future::poll_fn;

/// A longer body, or one of unknown length, may be a stream that waits for the response. With
/// `Expect`, the app decides whether it is sent. An activator has waited for an offer's.
#[inline]
pub(super) fn is_awaited(ctx: &RequestContext<'_>, request: &InboundRequest) -> bool {
    request.upload.is_some()
        && ctx.sidecar.limiter.is_some()
        && ctx.sidecar.settings.await_small_bodies
        && !(ctx.offer.is_some() || ctx.downstream.fds_scarce || request.flags.have(HeaderFlags::EXPECT))
        && request.body.size_hint().upper().is_some_and(|bytes| bytes <= PREFIX_BYTES_MAX as u64)
}

/// Buffers the body. If there is no memory for that, the request goes on without it.
pub(super) async fn wait(ctx: &mut RequestContext<'_>, request: &mut InboundRequest) -> Result<(), Rejection> {
    let body = std::mem::replace(&mut request.body, Body::empty());
    let Some(body) = ReplayBody::for_retry(body, PREFIX_BYTES_MAX) else { return Ok(()) };
    ctx.within_deadlines(poll_fn(|cx| body.poll_fill(cx))).await?.map_err(|_| ReasonCode::Malformed)?;
    request.body = Body::rewound(Some(&body));
    Ok(())
}
