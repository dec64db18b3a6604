//! Phase 2: accept the request and count it for the autoscaler.

use super::context::RequestContext;
use super::reject::Rejection;
use http::Method;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;

/// Whether this is the request of a browser's `EventSource`, whose response is not meant to end.
pub(super) fn is_event_source(method: &Method, accept: Option<&[u8]>) -> bool {
    method == Method::GET && accept.is_some_and(|accept| accept.starts_with(b"text/event-stream"))
}

/// `proxied`: an activator has counted the request too. `is_endless`: it is an upgrade or an event stream.
#[inline]
pub(super) fn admit(
    ctx: &mut RequestContext<'_>,
    proxied: bool,
    is_uncounted: bool,
    is_endless: impl FnOnce() -> bool,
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
        ctx.slot.in_flight = Some(sidecar.enter(proxied, is_endless, ctx.moment));
    }
    ctx.telemetry.proxied();
    Ok(())
}
