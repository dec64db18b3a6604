//! The fast path: the first attempt of a simple HTTP/1 request, sent as bytes on
//! a pooled connection. Anything more continues in the general loop.

use super::abandon::{self, AtPod};
use super::context::{InboundRequest, RequestContext, Slot};
use super::hold::Holding;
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

pub(super) async fn forward(ctx: Box<RequestContext>, mut request: FastRequest) -> Option<Answered<Body>> {
    if !ctx.admission.slot.must_wait() {
        return acquire(ctx, request).await.await;
    }
    // The general path charges a queued body to the buffer budget.
    if request.body_bytes() > 0 {
        return general(ctx, request).await;
    }
    request.shrink();
    // `Held` lets the connection drop most of its own state while the request is queued.
    Some(Answered::Held(Box::pin(acquire(ctx, request))))
}

/// Waits for a slot, and returns the rest of the request's work.
#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
#[expect(clippy::async_yields_async, reason = "the rest is boxed only once the request has left the queue")]
fn acquire(mut ctx: Box<RequestContext>, request: FastRequest) -> impl Future<Output = Answering<Body>> {
    async move {
        let rest: Answering<Body> = match poll_fn(|cx| queue::poll_acquire(&mut ctx, || holding(&request), cx)).await {
            Ok(permit) => Box::pin(attempt(ctx, request, permit)),
            Err(refusal) => Box::pin(ready(Some(Answered::Whole(Box::new(queue::give_up(&mut ctx, refusal)))))),
        };
        rest
    }
}

fn holding(request: &FastRequest) -> Holding {
    let fields: usize = request.headers().map(|(name, value)| name.len() + value.len() + b": \r\n".len()).sum();
    let head_bytes = request.target().len() + request.host_bytes().len() + fields;
    Holding { head_bytes, body: None, client: Some(request.interim()) }
}

async fn attempt(mut ctx: Box<RequestContext>, mut request: FastRequest, mut permit: Permit) -> Option<Answered<Body>> {
    let Some(attempt) = Attempt::new(&mut ctx, &permit).filter(|attempt| is_eligible(&ctx, &attempt.pod)) else {
        return unsent(ctx, request, permit).await;
    };
    ctx.session.telemetry.at_pod_fast(&mut request, &attempt.pod.name, attempt.pod.address, clock::at(ctx.granted));
    let counted = ctx.admission.in_flight.is_some();
    match attempt.pod.condition.has_sidecar() {
        true => {
            request.address_sidecar(&attempt.pod.host, attempt.pod.secret.as_ref(), attempt.nonce.as_ref(), counted)
        }
        false => request.to_app(counted),
    }
    let worker = &ctx.session.downstream.worker;
    let mut deadlines = request.limits(worker.wheel(), &attempt.timeouts, attempt.since);
    deadlines.require_progress(attempt.progress_timeout);
    let result = {
        let RequestContext { session, revision, attempts, granted, .. } = &mut *ctx;
        let pod = &attempt.pod;
        let call = &mut Awaited::default();
        let at_pod = AtPod { call, deadlines: &mut deadlines, permit: &mut permit, revision, pod, session, granted };
        let pool = session.downstream.worker.pool();
        let result = tokio::select! {
            biased;
            result = pool.send_fast(pod.address, request, attempts, at_pod.call, *granted) => Ok(result),
            reason = at_pod.deadlines.expired() => Err(reason),
        };
        at_pod.finish();
        result
    };
    let (outcome, request) = match result {
        Ok(FastOutcome::Fast(response, home)) => {
            attempt.pod.condition.succeeded();
            abandon::note_response(&ctx, &attempt.pod);
            return Some(Answered::Relay(respond::relay(&mut ctx, permit, response, home, deadlines)));
        }
        Ok(FastOutcome::NotSent(request)) => return unsent(ctx, request, permit).await,
        Ok(FastOutcome::General(result, request)) => (attempt.outcome(&ctx, *result, deadlines, true), Some(request)),
        // The request was dropped with the call. A timeout is never retried, so it is not missed.
        Err(reason) => (AttemptOutcome::TimedOut(reason), None),
    };
    let repeat = request.as_ref().map_or(Repeat::Never, FastRequest::repeat);
    let response = Box::pin(conclude(&mut ctx, permit, outcome, repeat, &mut None)).await.map(Box::new);
    match response {
        Some(response) => Some(Answered::Whole(response)),
        None => general(ctx, request?).await,
    }
}

/// Cold starts add timing headers, mesh passthrough rewrites the request, a response may be watched
/// for going quiet, and an HTTP/2 app may need it translated, so these use the general path.
fn is_eligible(ctx: &RequestContext, pod: &Pod) -> bool {
    ctx.cold_start.is_none()
        && !ctx.revision.is_passed_through()
        && !ctx.revision.watches_streams()
        && Some(Protocol::H2c)
            != match pod.condition.has_sidecar() {
                true => ctx.session.matched.as_ref().and_then(Matched::protocol),
                false => ctx.revision.protocol(),
            }
}

/// Lets the general path make this attempt, in the same slot.
fn unsent(mut ctx: Box<RequestContext>, request: FastRequest, permit: Permit) -> Answering<Body> {
    ctx.session.telemetry.not_at_pod();
    ctx.admission.slot = Slot::Requested(Acquisition::Go(permit));
    general(ctx, request)
}

/// The one exit to the general loop. Boxed, so that it does not enlarge every fast request.
fn general(ctx: Box<RequestContext>, request: FastRequest) -> Answering<Body> {
    let request = InboundRequest::from_fast(request, &ctx.revision.budgets.bytes);
    Box::pin(async move { Some(Answered::Whole(Box::new(super::forward(ctx, request).await))) })
}
