//! Phase 4: send the request to the app and wait for the response head.

use super::app_exit;
use super::context::RequestContext;
use super::receive::{self, InboundRequest};
use super::reject::Rejection;
use http::header::EXPECT;
use http::{Request, Response};
use hyper::body::Body as _;
use plumbing::body::Body;
use plumbing::body::deadline::Deadlines;
use plumbing::client::{Received, SendOptions};
use plumbing::message::flags::HeaderFlags;
use plumbing::message::reason_code::ReasonCode;
use plumbing::protocol::h1::{FastRequest, Hold, Interim};
use std::pin::pin;
use std::time::Duration;
use tokio::sync::oneshot;

type Outcome = Result<Response<Received>, Rejection>;

pub(super) fn send(ctx: &mut RequestContext<'_>, request: InboundRequest) -> impl Future<Output = Outcome> {
    let InboundRequest { arrived, head, is_uncounted: _, flags, mut parts, body, upload, interim } = request;
    ctx.telemetry.at_app(&mut parts.headers, ctx.moment);
    let mut options = options(ctx, head.idempotent && body.is_end_stream(), interim);
    if flags.have(HeaderFlags::EXPECT) && parts.headers.contains_key(EXPECT) {
        options.hold =
            Hold::UntilContinueOr(ctx.downstream.worker.wheel().sleep(ctx.sidecar.settings.continue_timeout));
    }
    let request = Request::from_parts(parts, ctx.telemetry.reads(body));
    async move {
        if ctx.sidecar.options.hold_slot {
            let deadlines = receive::deadlines(ctx.sidecar, ctx.downstream, arrived, upload.as_ref());
            return Box::pin(send_detached(ctx, request, options, deadlines)).await;
        }
        let sending = pin!(app_exit::send(ctx.sidecar, ctx.downstream.worker.pool(), request, options));
        ctx.within_deadlines(sending).await?.map_err(Rejection::Upstream)
    }
}

/// Sends a fast request that found no idle connection. Only the general client
/// connects, retries and chooses the HTTP version.
pub(super) async fn send_unpooled(ctx: &mut RequestContext<'_>, request: FastRequest, retryable: bool) -> Outcome {
    let options = options(ctx, retryable, Some(request.interim()));
    let (parts, body) = request.into_general();
    let request = Request::from_parts(parts, if body.is_empty() { Body::empty() } else { Body::full(body) });
    let sending = pin!(app_exit::send(ctx.sidecar, ctx.downstream.worker.pool(), request, options));
    ctx.within_deadlines(sending).await?.map_err(Rejection::Upstream)
}

fn options(ctx: &RequestContext<'_>, retryable: bool, interim: Option<Interim>) -> SendOptions {
    SendOptions {
        repeatable: retryable,
        trusting: ctx.sidecar.settings.reuse_unproven_connections,
        // An offer is handed back instead of waiting for the app to listen.
        patience: if ctx.offer.is_some() { Duration::ZERO } else { ctx.sidecar.config.connect_retry },
        interim,
        ..SendOptions::default()
    }
}

/// Sends the request in a task of its own, which keeps the slot until the app
/// responds or a deadline passes, even if the client disconnects.
async fn send_detached(
    ctx: &mut RequestContext<'_>,
    request: Request<Body>,
    options: SendOptions,
    mut deadlines: Deadlines,
) -> Outcome {
    let sidecar = ctx.sidecar.clone();
    let worker = &ctx.downstream.worker;
    let pool = worker.pool().clone();
    let slot = std::mem::take(&mut ctx.slot);
    let (done, finished) = oneshot::channel();
    worker.spawn(ctx.sidecar.closing.track(async move {
        let outcome = tokio::select! {
            sent = app_exit::send(&sidecar, &pool, request, options) => sent.map_err(Rejection::Upstream),
            reason = deadlines.expired() => Err(reason.into()),
            () = sidecar.closing.stopping() => Err(ReasonCode::Draining.into()),
        };
        let _ = done.send((outcome, slot));
    }));
    let (outcome, slot) = finished.await.map_err(|_| ReasonCode::Draining)?;
    ctx.slot = slot;
    outcome
}
