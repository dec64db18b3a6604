//! Phase 4: send the request to the app and wait for the response head.

use super::abandon::AbandonGuard;
use super::app_exit;
use super::context::RequestContext;
use super::receive::{self, InboundRequest};
use super::reject::Rejection;
use crate::dismiss;
use http::header::EXPECT;
use http::{Request, Response, request};
use http_proxy::body::Body;
use http_proxy::body::deadline::Deadlines;
use http_proxy::client::Received;
use http_proxy::client::delivery::Delivery;
use http_proxy::message::flags::HeaderFlags;
use http_proxy::message::head;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::protocol::h1::{FastRequest, Hold, Interim};
use hyper::body::Body as _;
use model::compat::Compat;
use policy::admission::retry::Attempts;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio_util::either::Either;

/// How long a refused connection is retried if the client will try elsewhere.
const BRIEF_CONNECT_RETRY: Duration = Duration::from_millis(20);

type Outcome = Result<Response<Received>, Rejection>;

/// Sends a request from the general path to the app.
pub(super) fn send(ctx: &mut RequestContext<'_>, request: InboundRequest) -> impl Future<Output = Outcome> {
    let InboundRequest { arrived, head, is_uncounted: _, flags, mut parts, body, upload, interim } = request;
    ctx.telemetry.at_app(&mut parts.headers, ctx.moment);
    let mut delivery = new_delivery(ctx, &parts, head.idempotent, &body, interim);
    // The flags date from before the head was rewritten, which removes `Expect` from an activator's offer.
    if flags.have(HeaderFlags::EXPECT) && parts.headers.contains_key(EXPECT) {
        // The body is held back until the app sends `100 Continue`, or until the timeout.
        let timeout = ctx.downstream.worker.wheel().sleep(ctx.sidecar.settings.continue_timeout);
        delivery.hold = Hold::UntilContinueOr(timeout);
    }
    let request = Request::from_parts(parts, ctx.telemetry.reads(body));
    if ctx.sidecar.options.hold_slot {
        // The detached task may outlive the context, so it needs deadlines of its own.
        let deadlines = receive::deadlines(ctx.sidecar, ctx.downstream, arrived, upload.as_ref());
        return Either::Left(Box::pin(send_detached(ctx, request, delivery, deadlines)));
    }
    Either::Right(deliver(ctx, request, delivery))
}

/// Sends a request from the fast path that no pooled connection could take. The request is converted, because only the
/// general path's client opens connections and chooses the HTTP version.
pub(super) async fn send_unpooled(ctx: &mut RequestContext<'_>, request: FastRequest, attempts: Attempts) -> Outcome {
    let interim = request.interim();
    let (parts, body) = request.into_general();
    let body = if body.is_empty() { Body::empty() } else { Body::full(body) };
    let delivery =
        Delivery { attempts, ..new_delivery(ctx, &parts, head::is_idempotent(&parts), &body, Some(interim)) };
    let request = Request::from_parts(parts, body);
    deliver(ctx, request, delivery).await
}

/// Sends the request within its deadlines. If the future is dropped, the request counts as abandoned.
#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
fn deliver(
    ctx: &mut RequestContext<'_>,
    request: Request<Body>,
    mut delivery: Delivery,
) -> impl Future<Output = Outcome> {
    async move {
        let RequestContext { sidecar, downstream, .. } = *ctx;
        let guard = AbandonGuard { ctx, call: &mut delivery };
        let result = {
            let sending = pin!(app_exit::send(sidecar, downstream.pool_for(request.headers()), request, guard.call));
            guard.ctx.within_deadlines(sending).await
        };
        guard.disarm_unless_timed_out(&result);
        result?.map_err(Rejection::Upstream)
    }
}

/// Returns the rules for connecting to the app and for retrying this request.
fn new_delivery(
    ctx: &RequestContext<'_>,
    parts: &request::Parts,
    idempotent: bool,
    body: &Body,
    interim: Option<Interim>,
) -> Delivery {
    let sidecar = ctx.sidecar;
    let has_body = !body.is_end_stream();
    let repeat = head::repeat(&parts.method, idempotent, has_body, sidecar.config.compat);
    // An offer is handed back instead of waiting for the app, because another pod may be free. After a drain's
    // deadline, the app stops for good.
    let waits_for_app = ctx.offer.is_none() && !sidecar.drain_finished.initialized();
    let connect_retry = match waits_for_app {
        false => Duration::ZERO,
        true if dismiss::skips_restart(sidecar, ctx.downstream, idempotent) => {
            sidecar.config.connect_retry.min(BRIEF_CONNECT_RETRY)
        }
        true => sidecar.config.connect_retry,
    };
    Delivery {
        reuses_unproven: sidecar.settings.reuse_unproven_connections,
        has_login: ctx.downstream.has_login(),
        is_strict: sidecar.config.compat == Compat::Strict,
        connect_retry,
        waits_for_backlog: waits_for_app && sidecar.settings.wait_for_backlog,
        is_to_app: true,
        interim,
        ..Delivery::new(repeat)
    }
}

/// Sends the request from a task of its own, so that the app does not notice if the client disconnects.
///
/// The task keeps the slot until the app responds or a deadline passes, and then returns the slot with the outcome.
async fn send_detached(
    ctx: &mut RequestContext<'_>,
    request: Request<Body>,
    mut delivery: Delivery,
    mut deadlines: Deadlines,
) -> Outcome {
    let sidecar = ctx.sidecar.clone();
    let worker = &ctx.downstream.worker;
    let pool = ctx.downstream.pool_for(request.headers()).clone();
    let mut slot = std::mem::take(&mut ctx.slot);
    let (mut outcome_sender, outcome_receiver) = oneshot::channel();
    worker.spawn(ctx.sidecar.connections.track(async move {
        let mut sending = pin!(async {
            tokio::select! {
                sent = app_exit::send(&sidecar, &pool, request, &mut delivery) => sent.map_err(Rejection::Upstream),
                reason = deadlines.expired() => Err(reason.into()),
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
                sending.await
            }
        };
        let _ = outcome_sender.send((outcome, slot));
    }));
    // The task ends without an outcome only if it is dropped at shutdown.
    let (outcome, slot) = outcome_receiver.await.map_err(|_| ReasonCode::Draining)?;
    ctx.slot = slot;
    outcome
}
