//! Phase 3: count the request, wake its revision, and request a slot.

use super::context::{Admission, Session, Slot};
use super::{affinity, client, memory, reject};
use crate::revision::Revision;
use crate::revision::load::{Entered, InFlightGuard};
use crate::revision::wake::Wake;
use crate::stats::report;
use http::{Response, StatusCode};
use http_proxy::admission::limiter::Acquisition;
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use std::sync::Arc;

/// A request that counts as load.
pub(super) struct Counted {
    pub(super) in_flight: InFlightGuard,
    /// The wake-up that the request waits for.
    pub(super) wake: Option<Arc<Wake>>,
}

/// Reserves the request's memory and requests a slot, or returns the response that refuses the request.
pub(super) fn admit(
    session: &mut Session,
    revision: &mut Arc<Revision>,
    head: &mut RequestHead,
) -> Result<Admission, Box<Response<Body>>> {
    let Some(memory) = memory::charge_running(session, revision) else {
        revision.note_failure(ReasonCode::MemoryFull);
        return Err(Box::new(memory::refuse(session)));
    };
    let mut pinned = if session.has_affinity { affinity::pin(session, revision, head) } else { None };
    if pinned.is_none() && session.downstream.has_login() {
        pinned = affinity::pin_login(session, revision, head);
    }
    let mut admission = if let Some(acquisition) = pinned {
        admit_pinned(session, revision, head, acquisition)
    } else {
        request_slot(session, revision, head)
            .map_err(|refusal| Box::new(reject::refuse(&session.activator, Some(revision), refusal)))?
    };
    admission.memory = Some(memory);
    let has_slot = matches!(admission.slot, Slot::Requested(Acquisition::Go(_)));
    if !has_slot && revision.is_at_zero() {
        // A later refusal may name the cause of a failed start, which only the owner may see. A request that queues for
        // running pods awaits no start, and the check would take an eighth of its instructions.
        client::note_origin(session, head);
    }
    if session.has_affinity
        && let Slot::Requested(Acquisition::Go(permit)) = &mut admission.slot
    {
        affinity::prefer(permit, session, revision, head);
    }
    Ok(admission)
}

/// Admits a request that has asked for one pod, which exists, so that it awaits no wake-up.
///
/// No new pod could shorten its wait, so it counts as load only while it has a slot.
#[inline(never)]
fn admit_pinned(
    session: &mut Session,
    revision: &Arc<Revision>,
    head: &RequestHead,
    acquisition: Acquisition,
) -> Admission {
    let slot = Slot::Requested(acquisition);
    if revision.is_plain() {
        return Admission::uncounted(slot);
    }
    session.may_get_waiting_page = false;
    revision.note_request(session.arrived_at, || client::sample(session, head));
    session.telemetry.queued();
    if !matches!(slot, Slot::Requested(Acquisition::Go(_))) || !counts_pinned(revision) {
        return Admission::uncounted(slot);
    }
    let Counted { in_flight, .. } = count(session, revision, || Some(client::sample(session, head).text()));
    Admission { slot, in_flight: Some(in_flight), wake: None, memory: None }
}

/// Returns whether a pinned request with a slot is load. If the last pod drains, a new one would be of no use to it.
pub(super) fn counts_pinned(revision: &Revision) -> bool {
    !revision.is_plain() && !revision.is_at_zero()
}

/// Counts a request that has passed [`admit`] before, when it enters a queue or gets a slot and is not counted yet.
#[inline]
pub(super) fn count_requeued(session: &Session, revision: &Arc<Revision>) -> Counted {
    // The request's head is not at hand here, so a wake-up is logged without a description of the request.
    count(session, revision, || None)
}

/// Asks the revision's limiter for a slot, and counts the request if the activator reports it as load.
fn request_slot(session: &mut Session, revision: &Arc<Revision>, head: &RequestHead) -> Result<Admission, Refusal> {
    let shared = &session.activator.shared;
    let arrived = session.arrived_at;
    if revision.is_plain() {
        let slot = Slot::Requested(revision.limiter.ask_at(arrived));
        if slot.must_wait() && revision.is_at_zero() {
            let refusal = Refusal::because(ReasonCode::ConnectFailed, "the backend has no ready endpoints");
            return Err(refusal.with_status(StatusCode::SERVICE_UNAVAILABLE));
        }
        return Ok(Admission::uncounted(slot));
    }
    shared.wake_limit.check(revision, || client::address(session, head))?;
    revision.note_request(arrived, || client::sample(session, head));
    // In a cluster the direct path bypasses the activator, so whatever arrives here is counted here.
    if shared.config.cluster.is_none()
        && let Some(permit) = revision.direct_slot()
    {
        return Ok(Admission::uncounted(Slot::Requested(Acquisition::Go(permit))));
    }
    let Counted { in_flight, wake } = count(session, revision, || Some(client::sample(session, head).text()));
    session.telemetry.queued();
    // A limiter that reorders its queue needs to know each request's client.
    let acquisition = if shared.behavior.reorder_queue {
        revision.limiter.ask_for(arrived, || client::address(session, head))
    } else {
        revision.limiter.ask_at(arrived)
    };
    Ok(Admission { slot: Slot::Requested(acquisition), in_flight: Some(in_flight), wake, memory: None })
}

/// Counts the request as load.
///
/// Load is normally reported once per second. The first request after idleness is reported at once, which is called a
/// *poke*, and so is a burst that the pods cannot take. `describe` is called for a request that wakes the revision, to
/// name that request in the log.
fn count(session: &Session, revision: &Arc<Revision>, describe: impl FnOnce() -> Option<String>) -> Counted {
    let activator = &session.activator;
    let shared = &session.activator.shared;
    let Entered { in_flight, needs_poke, starts_wake, wake, starts_burst } = revision.enter();
    if needs_poke {
        shared.tracked.add(revision);
        // Only a poke that no wake-up depends on may wait to be sent with others.
        if wake.is_none() && shared.behavior.batch_pokes {
            report::poke_soon(activator, revision);
        } else {
            report::poke(activator, revision);
        }
    }
    if (needs_poke || starts_wake) && wake.is_some() {
        shared.waits.notify_one();
    }
    if starts_wake {
        shared.metrics.waking();
        revision.events.lock().starts.wakes += 1;
        if let Some(wake) = &wake {
            wake.mark_signalled();
        }
    }
    // The first request after idleness may wake a dozing pod. Only the autoscaler knows whether a pod dozes, so
    // `on_first_request` is called for every such request.
    let may_end_doze = needs_poke && shared.config.on_first_request.is_some();
    if (starts_wake || may_end_doze)
        && let Some(request) = describe()
    {
        report_waking_request(session, revision, request);
    }
    if starts_burst && shared.behavior.report_bursts {
        report::follow_burst(activator, revision, &session.downstream.worker);
    }
    Counted { in_flight, wake }
}

/// Passes the description of a waking request to the `on_first_request` callback, or else logs it.
#[cold]
fn report_waking_request(session: &Session, revision: &Revision, request: String) {
    match &session.activator.shared.config.on_first_request {
        Some(callback) => callback(&revision.id, request),
        None => tracing::info!(revision = %revision.id, "woken by {request}"),
    }
}
