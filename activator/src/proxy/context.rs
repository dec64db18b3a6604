//! The state of one request, shared by its phases. Thousands of requests may be queued, so the state is kept small.

use super::access_log::AccessLog;
use super::guarded::Guarded;
use super::hold::{Held, HeldParts};
use crate::Activator;
use crate::revision::Revision;
use crate::revision::load::InFlightGuard;
use crate::revision::start_failure::Trial;
use crate::revision::sticky::Sticky;
use crate::revision::wake::{ColdStart, Wake};
use crate::routing::filters::Matched;
use http_proxy::admission::budget::Charge;
use http_proxy::admission::limiter::departure::WaitingClient;
use http_proxy::admission::limiter::{Acquisition, Permit, Waiting};
use http_proxy::body::request::RequestBody;
use http_proxy::body::upload::Upload;
use http_proxy::message::head;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::protocol::h1::Interim;
use http_proxy::scheduling::in_place;
use http_proxy::scheduling::wheel::Sleep;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::refusal::Refusal;
use http_proxy::server::tunnel::ClientSide;
use model::compat::Compat;
use model::moment::Moment;
use policy::admission::retry::{Attempts, Repeat};
use request_telemetry::RequestTelemetry;
use routes::rule::Rule;
use runtime::clock;
use std::sync::Arc;
use tokio::time::Instant;

/// The state that every request has, whether it reaches a revision or not.
pub(super) struct Session {
    pub(super) activator: Activator,
    pub(super) downstream: Arc<Downstream>,
    pub(super) telemetry: RequestTelemetry,
    pub(super) arrived: Instant,
    /// `arrived` as a [`Moment`]. It is stored because the conversion costs about 100 instructions.
    pub(super) arrived_at: Moment,
    /// Whether the request is a gRPC call, for which generated responses become a gRPC status.
    pub(super) is_grpc: bool,
    /// An event stream in response to another method delivers that request's result, and so it ends.
    pub(super) is_get: bool,
    /// Whether the request came with forwarding headers, or in the form that nginx forwards by default.
    pub(super) forwarded: bool,
    pub(super) is_http10: bool,
    /// See [`super::client::may_be_unlisted_proxy`].
    pub(super) is_unlisted_proxy: bool,
    /// Whether the request has waited before its admission, for its client's authentication or for its body.
    pub(super) is_delayed: bool,
    /// Whether nothing in the request points to a remote client. It is set only if the request must wait or has no
    /// route.
    pub(super) seems_local: bool,
    /// The bytes of the head that this request is charged for. The codec charges the remainder of a large head.
    pub(super) head_bytes: u16,
    /// The length of a body that has arrived with the head.
    pub(super) arrived_bytes: u16,
    /// The progress of any other body.
    pub(super) upload: Option<Upload>,
    /// The rule that the request has matched on an ingress port.
    pub(super) matched: Option<Matched>,
    pub(super) log: Option<Box<AccessLog>>,
    /// What the matched rule's guards add to the response.
    pub(super) guarded: Option<Box<Guarded>>,
    /// Whether a browser gets the waiting page instead of a refusal.
    pub(super) may_get_waiting_page: bool,
    /// Whether the service or the route has an affinity. This spares other requests a second look at the rules.
    pub(super) has_affinity: bool,
    pub(super) sticky: Option<Box<Sticky>>,
}

impl Session {
    #[inline]
    pub(super) fn new(activator: Activator, downstream: Arc<Downstream>, arrived: Instant) -> Session {
        Session {
            activator,
            downstream,
            telemetry: RequestTelemetry::off(),
            arrived,
            arrived_at: clock::at(arrived),
            is_grpc: false,
            is_get: false,
            forwarded: false,
            is_http10: false,
            is_unlisted_proxy: false,
            is_delayed: false,
            seems_local: false,
            head_bytes: 0,
            arrived_bytes: 0,
            upload: None,
            matched: None,
            log: None,
            guarded: None,
            may_get_waiting_page: false,
            has_affinity: false,
            sticky: None,
        }
    }

    /// Returns the bytes that the request's line for the access log has allocated.
    pub(super) fn log_bytes(&self) -> usize {
        self.log.as_ref().map_or(0, |log| log.memory())
    }

    /// Returns the matched rule, if it sets any timeout of its own.
    pub(super) fn rule_with_timeouts(&self) -> Option<&Rule> {
        let rule = self.matched.as_ref()?.rule.spec();
        let any_timeout = rule.request_timeout.or(rule.backend_timeout).or(rule.read_timeout).or(rule.send_timeout);
        if any_timeout.is_some() { Some(rule) } else { None }
    }

    /// Returns when the matched rule's request timeout ends. A timeout of zero never ends.
    pub(super) fn rule_deadline(&self) -> Option<Instant> {
        let timeout = self.rule_with_timeouts()?.request_timeout?;
        if timeout.is_zero() { None } else { self.arrived.checked_add(timeout) }
    }
}

/// The state of a request that a revision has admitted.
pub(super) struct RequestContext {
    pub(super) session: Session,
    pub(super) request: InboundRequest,
    pub(super) revision: Arc<Revision>,
    /// Tells the limiter if the client leaves before its response ends, from which the limiter learns how long clients
    /// wait. It is set only if the request had to wait for its current slot.
    pub(super) waiting_client: Option<Box<WaitingClient>>,
    pub(super) admission: Admission,
    /// When the request got its current slot.
    pub(super) granted: Instant,
    /// The timings of a request that waited for a wake-up, once it has a slot.
    pub(super) cold_start: Option<Box<ColdStart>>,
    pub(super) attempts: Attempts,
    /// Whether a pod that serves its main port has refused this request on an additional port.
    pub(super) found_port_closed: bool,
    has_response: bool,
}

impl RequestContext {
    #[inline]
    pub(super) fn new(
        session: Session,
        request: InboundRequest,
        revision: Arc<Revision>,
        admission: Admission,
    ) -> Box<RequestContext> {
        let granted = session.arrived;
        let attempts = Attempts::default();
        in_place::boxed(|| RequestContext {
            session,
            request,
            revision,
            waiting_client: None,
            admission,
            granted,
            cold_start: None,
            attempts,
            found_port_closed: false,
            has_response: false,
        })
    }

    /// Records that the request gets a response, so that dropping it does not count as a client that has left.
    #[inline]
    pub(super) fn mark_responded(&mut self) {
        self.has_response = true;
    }

    /// Drops `waiting_client` without telling the limiter that the client has left. Call it when the request fails or
    /// is requeued.
    pub(super) fn stop_watching_for_departure(&mut self) {
        if let Some(mut client) = self.waiting_client.take() {
            client.dismiss();
        }
    }
}

/// A request that is dropped without a response has lost its client, and is counted as `ClientGone`.
impl Drop for RequestContext {
    #[inline]
    fn drop(&mut self) {
        if !self.has_response {
            self.session.activator.shared.metrics.responded(ReasonCode::ClientGone);
            self.revision.note_failure(ReasonCode::ClientGone);
        }
    }
}

/// The resources of its revision that a request holds.
pub(super) struct Admission {
    pub(super) slot: Slot,
    /// Counts the request as load. It is `None` for a plain upstream, while a pinned request waits, and on the direct
    /// path, where the sidecar alone counts the request.
    pub(super) in_flight: Option<InFlightGuard>,
    /// The wake-up that the request waits for.
    pub(super) wake: Option<Arc<Wake>>,
    /// The request's charge on the memory limit; `None` once the response has taken it over.
    pub(super) memory: Option<Charge>,
}

impl Admission {
    /// Returns the admission of a request that the activator does not report as load.
    pub(super) fn uncounted(slot: Slot) -> Admission {
        Admission { slot, in_flight: None, wake: None, memory: None }
    }
}

/// A request's progress towards a slot.
pub(super) enum Slot {
    /// The limiter's verdict, not yet acted on.
    Requested(Acquisition),
    Queued(Queued),
    /// The request has a slot, but no memory to run yet.
    Granted(Box<Granted>),
    /// The wait has ended.
    Acquired(Result<Permit, Box<Refusal>>),
    /// An attempt has the permit, or the request was rejected.
    Taken,
}

impl Slot {
    pub(super) fn must_wait(&self) -> bool {
        matches!(self, Slot::Requested(Acquisition::Wait(_)))
    }
}

/// A position in the queue. Dropping it, as a disconnect does, releases everything.
pub(super) struct Queued {
    pub(super) position: Waiting,
    pub(super) timeout: Sleep,
    /// The reason code for when `timeout` expires.
    pub(super) timeout_reason: ReasonCode,
    pub(super) held: Held,
    /// Set if the request waits although pods cannot be started.
    pub(super) _trial: Option<Trial>,
}

/// A queued request that has a slot, and waits for the memory to run.
pub(super) struct Granted {
    pub(super) permit: Permit,
    pub(super) queued: Queued,
    /// The timer that wakes the request to ask for memory again.
    pub(super) _retry: Sleep,
}

pub(super) struct InboundRequest {
    pub(super) head: RequestHead,
    pub(super) body: RequestBody,
    /// Sends 1xx responses to the client.
    pub(super) interim: Option<Interim>,
    /// Yields the client's connection, if the client asks for another protocol.
    pub(super) upgrade: Option<ClientSide>,
}

impl InboundRequest {
    /// Frees all spare memory, before a wait that may be long.
    pub(super) fn shrink(&mut self) {
        self.head.shrink();
        self.body.shrink();
    }

    /// Returns the bytes of the head, and of a body that has arrived with it.
    #[inline]
    pub(super) fn memory(&self) -> usize {
        self.head.memory() + self.body.arrived_bytes()
    }

    /// Returns the parts that take memory while the request waits.
    pub(super) fn held_parts(&self) -> HeldParts {
        HeldParts { fixed_bytes: self.memory(), body: self.body.streamed().cloned(), client: self.interim.clone() }
    }

    /// Returns the cases in which the request may be sent again although an app may have read it.
    #[inline]
    pub(super) fn repeat(&self, compat: Compat) -> Repeat {
        head::repeat(&self.head, !self.body.is_empty(), compat)
    }
}
