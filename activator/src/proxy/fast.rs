//! The fast path: makes the first attempt of a simple HTTP/1 request by sending its bytes on a pooled connection.
//!
//! A request that needs more, such as a new connection or a retry, continues on the general path in [`super::forward`].

use super::abandon::{self, AbandonGuard};
use super::context::{InboundRequest, RequestContext, Slot};
use super::hold::HeldParts;
use super::upstream::{Attempt, AttemptOutcome};
use super::{conclude, queue, respond};
use crate::revision::pods::Pod;
use crate::routing::filters::Matched;
use http_proxy::admission::limiter::{Acquisition, Permit};
use http_proxy::body::Body;
use http_proxy::client::FastOutcome;
use http_proxy::client::delivery::Awaited;
use http_proxy::message::view::RequestHead;
use http_proxy::protocol::h1::{Answered, Answering, FastRequest};
use model::world::Protocol;
use policy::admission::retry::Repeat;
use runtime::clock;
use std::future::{poll_fn, ready};

/// Forwards an admitted request.
pub(super) async fn forward(ctx: Box<RequestContext>, mut request: FastRequest) -> Option<Answered<Body>> {
    if !ctx.admission.slot.must_wait() {
        // The first await yields the attempt, and the second runs it.
        return acquire(ctx, request).await.await;
    }
    request.shrink();
    // `Held` lets the connection drop most of its own state while the request is queued.
    Some(Answered::Held(Box::pin(acquire(ctx, request))))
}

/// Waits for a slot, and returns a future that does the rest of the request's work.
#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
#[expect(clippy::async_yields_async, reason = "the remaining work is boxed only once the request has left the queue")]
fn acquire(mut ctx: Box<RequestContext>, request: FastRequest) -> impl Future<Output = Answering<Body>> {
    async move {
        let acquired = poll_fn(|cx| queue::poll_acquire(&mut ctx, || held_parts(&request), cx)).await;
        let remaining_work: Answering<Body> = match acquired {
            Ok(permit) => Box::pin(attempt(ctx, request, permit)),
            Err(refusal) => {
                let response = Box::new(queue::give_up(&mut ctx, refusal));
                Box::pin(ready(Some(Answered::Whole(response))))
            }
        };
        remaining_work
    }
}

fn held_parts(request: &FastRequest) -> HeldParts {
    let field_bytes: usize = request.headers().map(|(name, value)| name.len() + value.len() + b": \r\n".len()).sum();
    let head_bytes = request.target().len() + request.host_bytes().len() + field_bytes;
    HeldParts { fixed_bytes: head_bytes + request.held_body_bytes(), body: None, client: Some(request.interim()) }
}

/// Makes one attempt at the permit's pod, and relays the response or continues on the general path.
async fn attempt(mut ctx: Box<RequestContext>, mut request: FastRequest, mut permit: Permit) -> Option<Answered<Body>> {
    let Some(attempt) = Attempt::new(&mut ctx, &permit).filter(|attempt| is_eligible(&ctx, &attempt.pod)) else {
        return attempt_on_general_path(ctx, request, permit).await;
    };
    ctx.session.telemetry.at_pod_fast(&mut request, &attempt.pod.name, attempt.pod.address, clock::at(ctx.granted));
    // The request tells the sidecar whether the activator has counted it as load.
    let counted = ctx.admission.in_flight.is_some();
    if attempt.pod.condition.has_sidecar() {
        request.address_sidecar(&attempt.pod.host, attempt.pod.secret.as_ref(), attempt.nonce.as_ref(), counted);
    } else {
        request.to_app(counted);
    }
    let worker = &ctx.session.downstream.worker;
    let mut deadlines = request.limits(worker.wheel(), &attempt.timeouts, attempt.timeouts_start);
    deadlines.require_progress(attempt.progress_timeout);
    let result = {
        let RequestContext { session, revision, attempts, granted, .. } = &mut *ctx;
        let pod = &attempt.pod;
        let call = &mut Awaited::default();
        let guard =
            AbandonGuard { call, deadlines: &mut deadlines, permit: &mut permit, revision, pod, session, granted };
        let pool = session.downstream.worker.pool();
        let result = tokio::select! {
            biased;
            result = pool.send_fast(pod.address, request, attempts, guard.call, *granted) => Ok(result),
            reason = guard.deadlines.expired() => Err(reason),
        };
        guard.disarm();
        result
    };
    let (outcome, request) = match result {
        Ok(FastOutcome::Fast(response, home)) => {
            attempt.pod.condition.record_success();
            abandon::note_response(&ctx, &attempt.pod);
            return Some(Answered::Relay(respond::relay(&mut ctx, permit, response, home, deadlines)));
        }
        Ok(FastOutcome::NotSent(request)) => return attempt_on_general_path(ctx, request, permit).await,
        Ok(FastOutcome::General(result, request)) => {
            // A fast request always has its whole body in memory.
            let is_buffered = true;
            (attempt.outcome(&ctx, *result, deadlines, is_buffered), Some(request))
        }
        // The request was dropped with the call. It is not needed, because a timeout is never retried.
        Err(reason) => (AttemptOutcome::TimedOut(reason), None),
    };
    let repeat = request.as_ref().map_or(Repeat::Never, FastRequest::repeat);
    // A fast request never asks for an upgrade, hence the last argument.
    let response = Box::pin(conclude(&mut ctx, permit, outcome, repeat, &mut None)).await.map(Box::new);
    match response {
        Some(response) => Some(Answered::Whole(response)),
        // The request has been requeued.
        None => to_general_path(ctx, request?).await,
    }
}

/// Returns whether the request and its response can be relayed as bytes.
fn is_eligible(ctx: &RequestContext, pod: &Pod) -> bool {
    // A cold start adds timing headers, mesh passthrough rewrites the request, and under `quiet_after` the
    // response body must be watched for activity.
    if ctx.cold_start.is_some() || ctx.revision.uses_passthrough() || ctx.revision.watches_streams() {
        return false;
    }
    if ctx.session.downstream.has_login() || ctx.session.matched.as_ref().is_some_and(Matched::adds_login) {
        return false;
    }
    let protocol = if pod.condition.has_sidecar() {
        ctx.session.matched.as_ref().and_then(Matched::protocol)
    } else if ctx.revision.backend_tls.is_some() {
        return false;
    } else {
        ctx.revision.protocol()
    };
    // A request for an HTTP/2 app may have to be translated.
    protocol != Some(Protocol::H2c)
}

/// Moves a request that has not been sent to the general path. The request keeps its slot.
fn attempt_on_general_path(mut ctx: Box<RequestContext>, request: FastRequest, permit: Permit) -> Answering<Body> {
    ctx.session.telemetry.not_at_pod();
    ctx.admission.slot = Slot::Requested(Acquisition::Go(permit));
    to_general_path(ctx, request)
}

/// Moves the request to the general path. The future is boxed, so that it does not enlarge every fast request.
fn to_general_path(ctx: Box<RequestContext>, request: FastRequest) -> Answering<Body> {
    let request = InboundRequest::from_fast(request, &ctx.revision.budgets.bytes);
    Box::pin(async move { Some(Answered::Whole(Box::new(super::forward(ctx, request).await))) })
}
