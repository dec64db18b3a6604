//! Phase 3: count the request, wake its revision, and request a slot.

use super::context::{Admission, Session, Slot};
use super::{client, memory, reject};
use crate::revision::wake::Wake;
use crate::revision::{Entered, InFlightGuard, Revision};
use crate::stats::report;
use http::{Response, StatusCode};
use http_proxy::admission::limiter::Acquisition;
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;
use routes::Affinity;
use std::borrow::Cow;
use std::sync::Arc;

pub(super) fn admit(
    session: &mut Session,
    revision: &Arc<Revision>,
    head: &impl RequestHead,
) -> Result<Admission, Box<Response<Body>>> {
    let Some(memory) = memory::running(session, revision) else {
        revision.note_failure(ReasonCode::MemoryFull);
        return Err(Box::new(memory::refuse(session)));
    };
    let mut admission = request_slot(session, revision, head)
        .map_err(|refusal| Box::new(reject::response(&session.activator, Some(revision), refusal)))?;
    admission.memory = Some(memory);
    if !matches!(admission.slot, Slot::Requested(Acquisition::Go(_))) {
        client::note_origin(session, head);
    }
    // Affinity yields to the limit: a request never waits for its preferred pod.
    if let Slot::Requested(Acquisition::Go(permit)) = &mut admission.slot
        && let Some(rules) = &*revision.rules.load()
        && let Some(key) = rules.affinity.as_ref().and_then(|affinity| affinity_key(affinity, session, head))
        && let Some(pod) = revision.pods.for_key(&key)
    {
        permit.prefer(pod);
    }
    Ok(admission)
}

fn affinity_key<'h>(affinity: &Affinity, session: &Session, head: &'h impl RequestHead) -> Option<Cow<'h, [u8]>> {
    match (&affinity.cookie, &affinity.header) {
        (Some(name), _) => cookie(name, head).map(Cow::from),
        (None, Some(name)) => head.header(name).map(Cow::from),
        (None, None) => {
            // A Service goes by the connection's address, whatever the request claims.
            let is_ingress = session.activator.shared.is_ingress();
            let address = if is_ingress { client::address(session, head) } else { session.downstream.ip() };
            Some(address.to_string().into_bytes().into())
        }
    }
}

fn cookie<'h>(name: &str, head: &'h impl RequestHead) -> Option<&'h [u8]> {
    let mut cookies = head.header_values("cookie").flat_map(|line| line.split(|byte| *byte == b';'));
    cookies.find_map(|cookie| cookie.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"="))
}

fn request_slot(
    session: &mut Session,
    revision: &Arc<Revision>,
    head: &impl RequestHead,
) -> Result<Admission, Refusal> {
    let shared = &session.activator.shared;
    let arrived = session.arrived_at;
    if revision.plain.is_some() {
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
    let (in_flight, wake) = count(session, revision, || Some(client::sample(session, head).text()));
    session.telemetry.queued();
    let slot = Slot::Requested(match shared.behavior.reorder_queue {
        true => revision.limiter.ask_for(arrived, || client::address(session, head)),
        false => revision.limiter.ask_at(arrived),
    });
    Ok(Admission { slot, in_flight: Some(in_flight), wake, memory: None })
}

/// Counts the request. The first one after idleness, and a burst that the pods
/// cannot take, are reported without waiting for the next tick. `describe` names a request that wakes the revision.
pub(super) fn count(
    session: &Session,
    revision: &Arc<Revision>,
    describe: impl FnOnce() -> Option<String>,
) -> (InFlightGuard, Option<Arc<Wake>>) {
    let activator = &session.activator;
    let shared = &session.activator.shared;
    let Entered { in_flight, poke, starts_wake, wake, burst } = revision.enter();
    if poke {
        shared.tracked.add(revision);
        if wake.is_none() && shared.behavior.batch_pokes {
            report::poke_soon(activator, revision);
        } else {
            report::poke(activator, revision);
        }
    }
    if (poke || starts_wake) && wake.is_some() {
        shared.waits.notify_one();
    }
    if starts_wake {
        shared.metrics.waking();
        revision.events.lock().starts.wakes += 1;
        wake.iter().for_each(|wake| wake.signalled());
    }
    // A dozing pod wakes with the first request after idleness, which only the autoscaler can tell from any other.
    if (starts_wake || poke && shared.config.on_first_request.is_some())
        && let Some(request) = describe()
    {
        name_waker(session, revision, request);
    }
    if burst && shared.behavior.report_bursts {
        report::follow_burst(activator, revision, &session.downstream.worker);
    }
    (in_flight, wake)
}

#[cold]
fn name_waker(session: &Session, revision: &Revision, request: String) {
    match &session.activator.shared.config.on_first_request {
        Some(listener) => listener(&revision.id, request),
        None => tracing::info!(revision = %revision.id, "woken by {request}"),
    }
}
