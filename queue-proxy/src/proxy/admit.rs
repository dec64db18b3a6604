//! Phase 2: accept the request and count it for the autoscaler.

use super::context::RequestContext;
use super::reject::Rejection;
use crate::activity::Lifespan;
use http::{HeaderValue, Method};
use http_proxy::admission::limiter::Limiter;
use http_proxy::message::offer;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;
use model::moment::Moment;

/// Returns whether a request is expected to end, judging by its method and its `Accept` header.
pub(super) fn lifespan(method: &Method, accept: Option<&[u8]>) -> Lifespan {
    if method != Method::GET {
        return Lifespan::Finite;
    }
    // A browser's `EventSource` asks for an event stream, which is not meant to end.
    if accept.is_some_and(is_event_stream) { Lifespan::Endless } else { Lifespan::DependsOnResponse }
}

fn is_event_stream(media_type: &[u8]) -> bool {
    media_type.starts_with(b"text/event-stream")
}

/// Accepts the request, and counts it unless `is_uncounted`. An activator's offer also takes a free slot here.
///
/// `is_proxied` says that an activator counts the request too. `lifespan` is a function because only a sidecar that
/// records its activity needs the result.
#[inline]
pub(super) fn admit(
    ctx: &mut RequestContext<'_>,
    is_proxied: bool,
    is_uncounted: bool,
    lifespan: impl FnOnce() -> Lifespan,
) -> Result<(), Rejection> {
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
        ctx.slot.in_flight = Some(sidecar.count_request(is_proxied, lifespan, ctx.moment));
    }
    // Despite its name, `proxied` has nothing to do with `is_proxied`. It starts the trace's proxy span.
    ctx.telemetry.proxied();
    Ok(())
}

#[cold]
fn has_turn(limiter: &Limiter, offer: &HeaderValue, now: Moment) -> bool {
    offer::waited(offer).is_some_and(|waited| limiter.read(|admission| admission.is_turn_of(waited, now)))
}
