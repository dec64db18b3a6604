//! Phase 4: wait for a slot, within the wait limit.
//!
//! The request's [`Slot`] is the state of this phase. It starts as `Requested`, with the limiter's verdict. A request
//! that must wait becomes `Queued`, and then `Granted` if it has a slot but no memory to run yet. Each poll takes the
//! state out of the context, and puts it back only if the request must wait longer.

use super::context::{Granted, InboundRequest, Queued, RequestContext, Session, Slot};
use super::hold::Reservation;
use super::{admit, client, memory, reject, respond, successor, waiting_page, wake_rules};
use crate::probing::free_slots;
use crate::revision::plain;
use crate::revision::start_failure::TRIAL_MAX;
use crate::revision::wake::ColdStart;
use http::{StatusCode, Version};
use http_proxy::admission::limiter::departure::WaitingClient;
use http_proxy::admission::limiter::{Acquisition, Permit, Waiting};
use http_proxy::body::Body;
use http_proxy::body::deadline::Deadlines;
use http_proxy::body::held::HoldError;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::response::Reply;
use http_proxy::server::refusal::Refusal;
use policy::admission::admit::Refused;
use runtime::clock;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// How often a request that has a slot asks again for the memory to run.
const MEMORY_RETRY: Duration = Duration::from_millis(100);
/// While the activator holds fewer requests than this, shrinking an HTTP/2 request is not worth its CPU time.
const SHRINK_FROM: usize = 128;

/// Frees the spare memory of a request that is about to wait.
pub(super) fn shrink(session: &Session, request: &mut InboundRequest) {
    if request.head.version != Version::HTTP_2 || session.activator.shared.budgets.requests.used() >= SHRINK_FROM {
        request.shrink();
    }
}

/// Polls for a slot or a refusal, and buffers the start of the body meanwhile.
#[inline]
pub(super) fn poll_acquire(ctx: &mut RequestContext, cx: &mut Context<'_>) -> Poll<Result<Permit, Refusal>> {
    let result = loop {
        let result = match std::mem::replace(&mut ctx.admission.slot, Slot::Taken) {
            Slot::Requested(Acquisition::Go(permit)) => Ok(permit),
            Slot::Requested(Acquisition::Refuse(why)) => Err(limiter_refusal(ctx, why)),
            Slot::Requested(Acquisition::Wait(position)) if successor::exists(ctx) && !position.is_pinned() => {
                Err(Refused::RevisionRemoved.into())
            }
            Slot::Requested(Acquisition::Wait(position)) => match enqueue(ctx, position) {
                Ok(queued) => ready!(poll_queued(ctx, queued, cx)),
                Err(refusal) => Err(refusal),
            },
            Slot::Queued(queued) => ready!(poll_queued(ctx, queued, cx)),
            Slot::Granted(granted) => ready!(poll_memory(ctx, granted.permit, granted.queued, cx)),
            Slot::Acquired(result) => return Poll::Ready(result.map_err(|refusal| *refusal)),
            Slot::Taken => unreachable!("a request acquires a slot only after admission or requeueing"),
        };
        // A request whose revision has been replaced starts over at the successor.
        let is_revision_removed = matches!(result, Err(Refusal { reason: ReasonCode::RevisionRemoved, .. }));
        if is_revision_removed && successor::move_request(ctx) {
            continue;
        }
        break result;
    };
    let wake = ctx.admission.wake.take();
    if let Err(refusal) = &result {
        ctx.session.telemetry.waited(Some(&refusal.text));
    } else if let Some(wake) = wake {
        ctx.cold_start = Some(Box::new(ColdStart::granted(wake, ctx.session.arrived)));
    }
    Poll::Ready(result)
}

/// Returns the response to a request that got no slot.
pub(super) fn give_up(ctx: &mut RequestContext, refusal: Refusal) -> Reply<Body> {
    ctx.mark_responded();
    // Pausing a revision empties its queue with an arbitrary reason, so `refusal` is ignored.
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

/// Charges the request as a held one, and starts its timeout.
fn enqueue(ctx: &mut RequestContext, position: Waiting) -> Result<Queued, Refusal> {
    if let Some(log) = &ctx.session.log {
        log.step(format_args!("the request waits for a {}", if ctx.revision.is_at_zero() { "pod" } else { "slot" }));
    }
    ctx.admission.memory = Some(memory::charge_waiting(&ctx.revision));
    let revision = &ctx.revision;
    let downstream = &ctx.session.downstream;
    // While pods cannot be started, only one request at a time may wait. This trial triggers another start.
    let trial = match start_failure(ctx) {
        Some(failure) => Some(revision.begin_trial().ok_or(failure)?),
        None => None,
    };
    let (mut deadline, timeout_reason) = deadline(ctx);
    if trial.is_some() {
        deadline = deadline.min(Instant::now() + TRIAL_MAX);
    }
    let reservation = Reservation::take(revision).ok_or_else(|| Refusal::new(ReasonCode::QueueFull))?;
    let held = reservation.hold(revision, ctx.request.held_parts(), ctx.session.log_bytes());
    free_slots::poll_full_pods(revision, &downstream.worker);
    let timeout = downstream.worker.wheel().sleep_until(deadline);
    Ok(Queued { position, timeout, timeout_reason, held, _trial: trial })
}

/// Polls a queued request for a slot, for a failure to hold it, and for its timeout.
fn poll_queued(ctx: &mut RequestContext, mut queued: Queued, cx: &mut Context<'_>) -> Poll<Result<Permit, Refusal>> {
    match Pin::new(&mut queued.position).poll(cx) {
        Poll::Ready(Ok(permit)) => return poll_memory(ctx, permit, queued, cx),
        Poll::Ready(Err(why)) => return Poll::Ready(Err(limiter_refusal(ctx, why))),
        Poll::Pending => {}
    }
    match queued.held.memory.poll_failed(cx) {
        Poll::Ready(HoldError::NoMemory) => return Poll::Ready(Err(Refusal::new(ReasonCode::HeldBytesFull).closing())),
        Poll::Ready(HoldError::Client) => return Poll::Ready(Err(Refusal::new(ReasonCode::ClientGone))),
        Poll::Pending => {}
    }
    if Pin::new(&mut queued.timeout).poll(cx).is_ready() {
        return Poll::Ready(Err(timeout_refusal(ctx, queued.timeout_reason)));
    }
    ctx.admission.slot = Slot::Queued(queued);
    Poll::Pending
}

/// Polls a request that has a slot for the memory to run.
///
/// A request takes several times more memory at a pod than in the queue. A long queue that gets all its slots at once
/// therefore runs in batches.
fn poll_memory(
    ctx: &mut RequestContext,
    permit: Permit,
    mut queued: Queued,
    cx: &mut Context<'_>,
) -> Poll<Result<Permit, Refusal>> {
    if let Some(running) = memory::charge_running(&ctx.session, &ctx.revision) {
        ctx.admission.memory = Some(running);
        ctx.granted = Instant::now();
        if permit.is_pinned() && admit::counts_pinned(&ctx.revision) {
            ctx.admission.in_flight = Some(admit::count_requeued(&ctx.session, &ctx.revision).in_flight);
        }
        if ctx.session.activator.shared.behavior.reorder_queue {
            ctx.waiting_client = Some(WaitingClient::new(&permit, ctx.session.arrived_at, clock::at(ctx.granted)));
        }
        return Poll::Ready(Ok(permit));
    }
    if Pin::new(&mut queued.timeout).poll(cx).is_ready() {
        return Poll::Ready(Err(timeout_refusal(ctx, queued.timeout_reason)));
    }
    let mut retry_timer = ctx.session.downstream.worker.wheel().sleep(MEMORY_RETRY);
    // Polling the timer registers the waker. A timer that has expired already wakes nobody, so the task wakes itself.
    if Pin::new(&mut retry_timer).poll(cx).is_ready() {
        cx.waker().wake_by_ref();
    }
    ctx.admission.slot = Slot::Granted(Box::new(Granted { permit, queued, _retry: retry_timer }));
    Poll::Pending
}

/// Returns when the request stops waiting, and for which reason. That is its wait limit, or an earlier timeout that
/// includes the time in the queue.
fn deadline(ctx: &RequestContext) -> (Instant, ReasonCode) {
    let RequestContext { session, revision, .. } = ctx;
    let shared = &session.activator.shared;
    let wait_max = if revision.is_plain() {
        plain::WAIT_MAX
    } else if session.may_get_waiting_page {
        waiting_page::PAGE_AFTER
    } else {
        revision.wait_limit().unwrap_or(shared.config.wait_max)
    };
    let mut deadline = (session.arrived + wait_max, ReasonCode::WaitTimeout);
    if let Some(rule_deadline) = session.rule_deadline() {
        deadline = deadline.min((rule_deadline, ReasonCode::TotalTimeout));
    }
    // With `charge_wait`, the time in the queue counts towards the revision's timeouts.
    if shared.behavior.charge_wait {
        let wheel = session.downstream.worker.wheel();
        let (timeouts, progress_timeout) = revision.timeouts();
        let mut deadlines = Deadlines::since(wheel, &timeouts, session.arrived);
        deadlines.require_progress(progress_timeout);
        deadline = deadline.min(deadlines.earliest());
    }
    deadline
}

/// Returns the refusal for a request while its revision's pods cannot be started.
fn start_failure(ctx: &RequestContext) -> Option<Refusal> {
    ctx.revision.start_failure(|| client::is_owner(&ctx.session))
}

/// Returns the refusal for a request whose [`deadline`] has passed.
fn timeout_refusal(ctx: &RequestContext, reason: ReasonCode) -> Refusal {
    if let Some(failure) = start_failure(ctx) {
        return failure;
    }
    if reason != ReasonCode::WaitTimeout {
        return reject::timed_out(reason);
    }
    let revision = &ctx.revision;
    // A request for a plain upstream waits only while every endpoint is ejected.
    if revision.is_plain() {
        return Refusal::new(ReasonCode::ConnectFailed);
    }
    let refusal = if revision.is_at_pod_limit() {
        Refusal::new(ReasonCode::NoRoom)
    } else if revision.is_at_zero() {
        Refusal::because(ReasonCode::WaitTimeout, "no instance became ready within the wait limit")
    } else {
        Refusal::new(ReasonCode::WaitTimeout)
    };
    let as_knative = ctx.session.activator.shared.behavior.knative_responses;
    if as_knative { refusal.with_status(StatusCode::GATEWAY_TIMEOUT) } else { refusal }
}

/// Returns the refusal for a request that the limiter has refused, with the cause of a start failure if there is one.
fn limiter_refusal(ctx: &RequestContext, why: Refused) -> Refusal {
    let failure = match why {
        Refused::StartFailed | Refused::StartTimeout => start_failure(ctx),
        _ => None,
    };
    failure.unwrap_or_else(|| why.into())
}
