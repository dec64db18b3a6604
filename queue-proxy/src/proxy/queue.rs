//! Phase 3: wait until the app is below its concurrency limit.

use super::context::RequestContext;
use super::reject::Rejection;
use http_proxy::admission::limiter::Acquisition;
use http_proxy::admission::limiter::departure::WaitingClient;
use http_proxy::message::request::RequestHead;
use runtime::clock;
use tokio::time::Instant;

/// Waits for a slot if the request needs one, and stores its permit in `ctx`.
pub(super) async fn acquire(ctx: &mut RequestContext<'_>, head: &mut RequestHead) -> Result<(), Rejection> {
    tracing::debug!(peer = %ctx.downstream.peer, method = %head.method, path = head.path_and_query().0, "admitted a request");
    // An activator's offer may have taken its permit on admission. A request that is not counted is not limited either.
    let has_permit = ctx.slot.permit.is_some();
    let is_counted = ctx.slot.in_flight.is_some();
    if has_permit || !is_counted {
        return Ok(());
    }
    let Some(limiter) = ctx.sidecar.limiter.as_ref() else { return Ok(()) };
    ctx.telemetry.queued();
    let is_offer = ctx.offer.is_some();
    // An offer has done its waiting elsewhere, so its client's patience says nothing about this queue.
    let reorders = ctx.sidecar.settings.reorder_queue && !is_offer;
    let acquisition = if is_offer {
        limiter.ask_first(ctx.moment)
    } else if reorders {
        // The queue is fair among clients, so it needs the client's address if the request has to wait.
        limiter.ask_for(ctx.moment, || ctx.sidecar.config.trust.client(ctx.downstream.ip(), head))
    } else {
        limiter.ask_at(ctx.moment)
    };
    let waiting = match acquisition {
        Acquisition::Go(permit) => {
            ctx.slot.permit = Some(permit);
            return Ok(());
        }
        Acquisition::Refuse(_) if is_offer => return Err(Rejection::NoFreeSlot),
        Acquisition::Refuse(reason) => return Err(Rejection::Refused(reason.into())),
        Acquisition::Wait(waiting) => waiting,
    };
    tracing::debug!(peer = %ctx.downstream.peer, "the request waits for a slot");
    head.shrink();
    let granted = ctx.within_deadlines(waiting).await?;
    let permit = granted.map_err(|reason| Rejection::Refused(reason.into()))?;
    let arrived = ctx.moment;
    ctx.now = Instant::now();
    ctx.moment = clock::at(ctx.now);
    if reorders {
        // The queue chooses its order by whether the clients that had to wait stay for their responses.
        ctx.waiting_client = Some(WaitingClient::new(&permit, arrived, ctx.moment));
    }
    ctx.slot.permit = Some(permit);
    Ok(())
}
