//! Phase 4: send the request to the app and wait for the response head.

use super::abandon::{self, AppCall, Kind};
use super::context::RequestContext;
use super::receive::{self, InboundRequest};
use super::reject::Rejection;
use super::{app_exit, version};
use crate::dismiss;
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::body::deadline::Deadlines;
use http_proxy::client::Received;
use http_proxy::client::delivery::Delivery;
use http_proxy::message::head;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::message::response::Reply;
use http_proxy::protocol::h1::Hold;
use http_proxy::server::abandoned::AbandonGuard;
use model::compat::Compat;
use model::service::HoldSlot;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long a refused connection is retried if the client will try elsewhere.
const BRIEF_CONNECT_RETRY: Duration = Duration::from_millis(20);

type Outcome = Result<Reply<Received>, Rejection>;

/// Sends the request within its deadlines. If the future is dropped, the request counts as abandoned.
#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
#[inline]
pub(super) fn send(
    ctx: &mut RequestContext<'_>,
    head: &mut RequestHead,
    request: &mut InboundRequest,
) -> impl Future<Output = Outcome> {
    async move {
        ctx.telemetry.begin_app_call(head, ctx.moment);
        let mut delivery = new_delivery(ctx, head, request);
        let mut take_body =
            |ctx: &mut RequestContext<'_>| ctx.telemetry.reads(std::mem::replace(&mut request.body, Body::empty()));
        let RequestContext { sidecar, downstream, .. } = *ctx;
        let kind = Kind::of(head);
        // An HTTP/1 connection outlives a dropped call, and an HTTP/2 stream does not.
        let is_detached = kind.runs_to_its_response(sidecar) && version::may_use_http2(sidecar, head);
        if is_detached || sidecar.config.hold_slot == HoldSlot::Always {
            let body = take_body(ctx);
            // The detached task may outlive the context, so it needs deadlines of its own.
            let deadlines = receive::deadlines(sidecar, downstream, request.arrived, request.upload.as_ref());
            let sending = Box::pin(send_detached(ctx, head.clone(), body, delivery, deadlines));
            return sending.await;
        }
        let guard = AbandonGuard { caller: AppCall { ctx, kind }, call: &mut delivery };
        let result = {
            let mut sending =
                pin!(app_exit::send(sidecar, downstream.pool_for(head), head, take_body(guard.caller.ctx), guard.call));
            poll_fn(|cx| match sending.as_mut().poll(cx) {
                Poll::Pending => guard.caller.ctx.deadlines.poll_before_response(request.interim.as_ref(), cx).map(Err),
                sent => sent.map(Ok),
            })
            .await
        };
        // A timeout returns with the guard armed, because the app may still be working.
        let sent = result?;
        guard.disarm();
        sent.map_err(Rejection::Upstream)
    }
}

/// Returns the rules for connecting to the app and for retrying this request.
#[inline]
fn new_delivery(ctx: &RequestContext<'_>, head: &RequestHead, request: &InboundRequest) -> Delivery {
    let sidecar = ctx.sidecar;
    let has_body = !request.body.is_end_stream();
    let repeat = head::repeat(head, has_body, sidecar.config.compat);
    // An offer is handed back instead of waiting for the app, because another pod may be free. After a drain's
    // deadline, the app stops for good.
    let waits_for_app = ctx.offer.is_none() && !sidecar.drain_finished.initialized();
    let connect_retry = match waits_for_app {
        false => Duration::ZERO,
        true if dismiss::skips_restart(sidecar, ctx.downstream, head.is_idempotent()) => {
            sidecar.config.connect_retry.min(BRIEF_CONNECT_RETRY)
        }
        true => sidecar.config.connect_retry,
    };
    // The body is held back until the app sends `100 Continue`, or until the timeout.
    let hold = match head.has(Name::Expect) {
        true => Hold::UntilContinueOr(ctx.downstream.worker.wheel().sleep(sidecar.settings.continue_timeout)),
        false => Hold::No,
    };
    Delivery {
        reuses_unproven: sidecar.settings.reuse_unproven_connections,
        has_login: ctx.downstream.has_login(),
        is_strict: sidecar.config.compat == Compat::Strict,
        connect_retry,
        waits_for_backlog: waits_for_app && sidecar.settings.wait_for_backlog,
        is_to_app: true,
        interim: request.interim.clone(),
        hold,
        // The wait for a small body does not advance the context's clock.
        now: request.upload.is_none().then_some(ctx.now),
        ..Delivery::new(repeat)
    }
}

/// Sends the request from a task of its own, so that the app does not notice if the client disconnects.
///
/// The task keeps the slot until the app responds or a deadline passes, and then returns the slot with the outcome.
async fn send_detached(
    ctx: &mut RequestContext<'_>,
    mut head: RequestHead,
    body: Body,
    mut delivery: Delivery,
    mut deadlines: Deadlines,
) -> Outcome {
    let sidecar = ctx.sidecar.clone();
    let worker = &ctx.downstream.worker;
    let pool = ctx.downstream.pool_for(&head).clone();
    let mut slot = std::mem::take(&mut ctx.slot);
    let (mut outcome_sender, outcome_receiver) = oneshot::channel();
    worker.spawn(ctx.sidecar.connections.track(async move {
        let client = delivery.interim.clone();
        let mut sending = pin!(async {
            tokio::select! {
                sent = app_exit::send(&sidecar, &pool, &mut head, body, &mut delivery) => sent.map_err(Rejection::Upstream),
                reason = poll_fn(|cx| deadlines.poll_before_response(client.as_ref(), cx)) => Err(reason.into()),
                () = sidecar.connections.stopping() => Err(ReasonCode::Draining.into()),
            }
        });
        let outcome = tokio::select! {
            outcome = &mut sending => outcome,
            // The receiver is dropped when the client disconnects.
            () = outcome_sender.closed() => {
                if let Some(responses) = &sidecar.responses {
                    responses.count_abandoned();
                }
                slot.count_as_direct();
                let outcome = sending.await;
                abandon::note_late_response(&sidecar, outcome.as_ref().ok().map(|reply| reply.head.status()));
                outcome
            }
        };
        let _ = outcome_sender.send((outcome, slot));
    }));
    // The task ends without an outcome only if it is dropped at shutdown.
    let (outcome, slot) = outcome_receiver.await.map_err(|_| ReasonCode::Draining)?;
    ctx.slot = slot;
    outcome
}
