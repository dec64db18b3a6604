//! Phase 2: accept the request and count it for the autoscaler.

use super::context::RequestContext;
use super::receive::InboundRequest;
use super::reject::Rejection;
use crate::activity::Lifespan;
use http::Method;
use http_proxy::admission::limiter::Limiter;
use http_proxy::message::name::Name;
use http_proxy::message::offer;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use model::moment::Moment;

/// Returns whether a request is expected to end.
fn lifespan(head: &RequestHead, request: &InboundRequest) -> Lifespan {
    if request.upgrade.is_some() {
        return Lifespan::Endless;
    }
    if head.method != Method::GET {
        return Lifespan::Finite;
    }
    // A browser's `EventSource` asks for an event stream, which is not meant to end.
    let asks_for_events = head.get(Name::Accept).is_some_and(|types| types.starts_with(b"text/event-stream"));
    if asks_for_events { Lifespan::Endless } else { Lifespan::DependsOnResponse }
}

/// Accepts the request, and counts it unless it is no load. An activator's offer also takes a free slot here.
#[inline]
pub(super) fn admit(
    ctx: &mut RequestContext<'_>,
    head: &RequestHead,
    request: &InboundRequest,
) -> Result<(), Rejection> {
    let InboundRequest { is_proxied, is_uncounted, .. } = *request;
    let sidecar = ctx.sidecar;
    // During a drain, each request restarts the quiet period.
    sidecar.drain.seen_request();
    if ctx.downstream.fds_scarce {
        return Err(Rejection::Refused(Refusal::new(ReasonCode::FdLimit).closing()));
    }
    if let Some(offer) = &ctx.offer
        && let Some(limiter) = &sidecar.limiter
    {
        ctx.slot.permit = limiter.try_take();
        // The activator can try another pod, so an offer queues only for the next slot.
        if ctx.slot.permit.is_none() && (is_uncounted || !has_turn(limiter, offer, ctx.moment)) {
            return Err(Rejection::NoFreeSlot);
        }
    }
    if !is_uncounted {
        ctx.slot.in_flight = Some(sidecar.count_request(is_proxied, || lifespan(head, request), ctx.moment));
    }
    // Despite its name, `proxied` has nothing to do with `is_proxied`. It starts the trace's proxy span.
    ctx.telemetry.proxied();
    Ok(())
}

#[cold]
fn has_turn(limiter: &Limiter, offer: &[u8], now: Moment) -> bool {
    offer::waited(offer).is_some_and(|waited| limiter.read(|admission| admission.is_turn_of(waited, now)))
}
