//! Phase 4: wait for a slot, within the wait limit.

use super::context::{Granted, InboundRequest, Queued, RequestContext, Slot};
use super::hold::{Holding, Place};
use super::parked::Parked;
use super::{client, memory, reject, respond, successor, waiting_page, wake_rules};
use crate::probing::free_slots;
use crate::revision::plain;
use crate::revision::start_failure::TRIAL_MAX;
use crate::revision::wake::ColdStart;
use http::{Response, StatusCode};
use http_proxy::admission::limiter::departure::WaitingClient;
use http_proxy::admission::limiter::{Acquisition, Permit, Waiting};
use http_proxy::body::Body;
use http_proxy::body::deadline::Deadlines;
use http_proxy::body::held::HoldError;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;
use policy::admission::admit::Refused;
use runtime::clock;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// How often a request that has a slot looks for the memory to run.
const MEMORY_RETRY: Duration = Duration::from_millis(100);

/// [`poll_acquire`] for the general path, which packs the request while it waits.
pub(super) async fn acquire(
    ctx: &mut RequestContext,
    request: Box<InboundRequest>,
) -> (Box<InboundRequest>, Result<Permit, Refusal>) {
    let Slot::Requested(Acquisition::Wait(position)) = &ctx.admission.slot else {
        return (request, poll_fn(|cx| poll_acquire(ctx, Holding::default, cx)).await);
    };
    // The limiter does not know the client of a request that a pod has handed back.
    if ctx.session.activator.shared.behavior.reorder_queue {
        position.identify(client::address(&ctx.session, &request.parts));
    }
    let parked = Parked::new(request);
    let holding =
        || Holding { head_bytes: parked.head_bytes(), body: parked.body.clone(), client: parked.interim.clone() };
    let permit = poll_fn(|cx| poll_acquire(ctx, holding, cx)).await;
    (parked.resume(), permit)
}

/// Resolves to a slot or a refusal, and buffers the start of the body meanwhile.
pub(super) fn poll_acquire(
    ctx: &mut RequestContext,
    holding: impl Fn() -> Holding,
    cx: &mut Context<'_>,
) -> Poll<Result<Permit, Refusal>> {
    let result = loop {
        let result = match std::mem::replace(&mut ctx.admission.slot, Slot::Taken) {
            Slot::Requested(Acquisition::Go(permit)) => Ok(permit),
            Slot::Requested(Acquisition::Refuse(why)) => Err(refusal(ctx, why)),
            Slot::Requested(Acquisition::Wait(_)) if successor::exists(ctx) => Err(Refused::RevisionRemoved.into()),
            Slot::Requested(Acquisition::Wait(position)) => match enqueue(ctx, position, holding()) {
                Ok(queued) => ready!(poll_queued(ctx, queued, cx)),
                Err(refusal) => Err(refusal),
            },
            Slot::Queued(queued) => ready!(poll_queued(ctx, queued, cx)),
            Slot::Granted(granted) => ready!(poll_memory(ctx, granted.permit, granted.queued, cx)),
            Slot::Taken => unreachable!("a request acquires a slot only after admission or requeueing"),
        };
        match result {
            Err(Refusal { reason: ReasonCode::RevisionRemoved, .. }) if successor::move_request(ctx) => {}
            result => break result,
        }
    };
    match (&result, ctx.admission.wake.take()) {
        (Err(refusal), _) => ctx.session.telemetry.waited(Some(&refusal.text)),
        (Ok(_), Some(wake)) => ctx.cold_start = Some(Box::new(ColdStart::granted(wake, ctx.session.arrived))),
        (Ok(_), None) => {}
    }
    Poll::Ready(result)
}

/// The response to a request that got no slot.
pub(super) fn give_up(ctx: &mut RequestContext, refusal: Refusal) -> Response<Body> {
    ctx.responds();
    if ctx.revision.is_paused() {
        let response = wake_rules::paused(&mut ctx.session, &ctx.revision);
        return respond::finish(&mut ctx.session, response);
    }
    if ctx.session.may_get_waiting_page
        && let Some(page) = waiting_page::instead_of(&ctx.session, &ctx.revision, refusal.reason)
    {
        return respond::finish(&mut ctx.session, page);
    }
    reject::reject(ctx, refusal)
}

fn enqueue(ctx: &mut RequestContext, position: Waiting, holding: Holding) -> Result<Queued, Refusal> {
    ctx.admission.memory = Some(memory::waiting(&ctx.revision));
    let revision = &ctx.revision;
    let downstream = &ctx.session.downstream;
    let trial = start_failure(ctx).map(|failure| revision.trial().ok_or(failure)).transpose()?;
    let (mut deadline, reason) = deadline(ctx);
    if trial.is_some() {
        deadline = deadline.min(Instant::now() + TRIAL_MAX);
    }
    let place = Place::take(revision).ok_or_else(|| Refusal::new(ReasonCode::QueueFull))?;
    let held = place.hold(revision, holding, ctx.session.log_bytes());
    free_slots::watch_full_pods(revision, &downstream.worker);
    let timeout = downstream.worker.wheel().sleep_until(deadline);
    Ok(Queued { position, timeout, reason, held, _trial: trial })
}

fn poll_queued(ctx: &mut RequestContext, mut queued: Queued, cx: &mut Context<'_>) -> Poll<Result<Permit, Refusal>> {
    match Pin::new(&mut queued.position).poll(cx) {
        Poll::Ready(Ok(permit)) => return poll_memory(ctx, permit, queued, cx),
        Poll::Ready(Err(why)) => return Poll::Ready(Err(refusal(ctx, why))),
        Poll::Pending => {}
    }
    match queued.held.memory.poll_failed(cx) {
        Poll::Ready(HoldError::NoMemory) => return Poll::Ready(Err(Refusal::new(ReasonCode::HeldBytesFull).closing())),
        Poll::Ready(HoldError::Client) => return Poll::Ready(Err(Refusal::new(ReasonCode::ClientGone))),
        Poll::Pending => {}
    }
    if Pin::new(&mut queued.timeout).poll(cx).is_ready() {
        return Poll::Ready(Err(timed_out(ctx, queued.reason)));
    }
    ctx.admission.slot = Slot::Queued(queued);
    Poll::Pending
}

/// A request takes several times more memory at a pod than in the queue, so a long queue that gets
/// its slots all at once runs in batches.
fn poll_memory(
    ctx: &mut RequestContext,
    permit: Permit,
    mut queued: Queued,
    cx: &mut Context<'_>,
) -> Poll<Result<Permit, Refusal>> {
    if let Some(running) = memory::running(&ctx.session, &ctx.revision) {
        ctx.admission.memory = Some(running);
        ctx.granted = Instant::now();
        if ctx.session.activator.shared.behavior.reorder_queue {
            ctx.waiting_client = Some(WaitingClient::new(&permit, ctx.session.arrived_at, clock::at(ctx.granted)));
        }
        return Poll::Ready(Ok(permit));
    }
    if Pin::new(&mut queued.timeout).poll(cx).is_ready() {
        return Poll::Ready(Err(timed_out(ctx, queued.reason)));
    }
    let mut retry = ctx.session.downstream.worker.wheel().sleep(MEMORY_RETRY);
    if Pin::new(&mut retry).poll(cx).is_ready() {
        cx.waker().wake_by_ref();
    }
    ctx.admission.slot = Slot::Granted(Box::new(Granted { permit, queued, _retry: retry }));
    Poll::Pending
}

/// The wait limit, or an earlier timeout that queueing counts towards.
fn deadline(RequestContext { session, revision, .. }: &RequestContext) -> (Instant, ReasonCode) {
    let shared = &session.activator.shared;
    let wait_max = match (revision.plain, session.may_get_waiting_page) {
        (Some(_), _) => plain::WAIT_MAX,
        (_, true) => waiting_page::PAGE_AFTER,
        _ => revision.wait_limit().unwrap_or(shared.config.wait_max),
    };
    let mut deadline = (session.arrived + wait_max, ReasonCode::WaitTimeout);
    if let Some(of_route) = session.deadline() {
        deadline = deadline.min((of_route, ReasonCode::TotalTimeout));
    }
    if shared.behavior.charge_wait {
        let wheel = session.downstream.worker.wheel();
        let (timeouts, progress_timeout) = revision.timeouts();
        let mut deadlines = Deadlines::since(wheel, &timeouts, session.arrived);
        deadlines.require_progress(progress_timeout);
        deadline = deadline.min(deadlines.earliest());
    }
    deadline
}

fn start_failure(ctx: &RequestContext) -> Option<Refusal> {
    ctx.revision.start_failure(|| client::is_owner(&ctx.session))
}

fn timed_out(ctx @ RequestContext { session, revision, .. }: &RequestContext, reason: ReasonCode) -> Refusal {
    if let Some(failure) = start_failure(ctx) {
        return failure;
    }
    let refusal = match reason {
        ReasonCode::WaitTimeout if revision.plain.is_some() => return Refusal::new(ReasonCode::ConnectFailed),
        ReasonCode::WaitTimeout if revision.is_at_pod_limit() => Refusal::new(ReasonCode::NoRoom),
        ReasonCode::WaitTimeout if revision.is_at_zero() => {
            Refusal::because(ReasonCode::WaitTimeout, "no instance became ready within the wait limit")
        }
        ReasonCode::WaitTimeout => Refusal::new(ReasonCode::WaitTimeout),
        reason => return reject::timed_out(reason),
    };
    let as_knative = session.activator.shared.behavior.knative_responses;
    if as_knative { refusal.with_status(StatusCode::GATEWAY_TIMEOUT) } else { refusal }
}

fn refusal(ctx: &RequestContext, why: Refused) -> Refusal {
    let failure = match why {
        Refused::StartFailed | Refused::StartTimeout => start_failure(ctx),
        _ => None,
    };
    failure.unwrap_or_else(|| why.into())
}
