//! Phase 2: accept the request and count it for the autoscaler.

use super::context::RequestContext;
use super::reject::Rejection;
use crate::activity::Span;
use http::Method;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;

/// The response to a browser's `EventSource` is not meant to end.
pub(super) fn span(method: &Method, accept: Option<&[u8]>) -> Span {
    match accept {
        _ if method != Method::GET => Span::Finite,
        Some(accept) if is_event_stream(accept) => Span::Endless,
        _ => Span::ByResponse,
    }
}

pub(super) fn is_event_stream(media_type: &[u8]) -> bool {
    media_type.starts_with(b"text/event-stream")
}

/// `proxied`: an activator has counted the request too.
#[inline]
pub(super) fn admit(
    ctx: &mut RequestContext<'_>,
    proxied: bool,
    is_uncounted: bool,
    span: impl FnOnce() -> Span,
) -> Result<(), Rejection> {
    let sidecar = ctx.sidecar;
    sidecar.drain.seen_request();
    if ctx.downstream.fds_scarce {
        return Err(Rejection::Refused(Refusal::new(ReasonCode::FdLimit).closing()));
    }
    // An offer never queues, because the activator can try another pod.
    if let (Some(_), Some(limiter)) = (&ctx.offer, &sidecar.limiter) {
        let Some(permit) = limiter.try_take() else { return Err(Rejection::NoFreeSlot) };
        ctx.slot.permit = Some(permit);
    }
    if !is_uncounted {
        ctx.slot.in_flight = Some(sidecar.enter(proxied, span, ctx.moment));
    }
    ctx.telemetry.proxied();
    Ok(())
}
