//! The state that a request carries through the phases.

use super::reject::Rejection;
use crate::awake::Cause;
use crate::sidecar::{InFlightGuard, Sidecar};
use http_proxy::admission::limiter::Permit;
use http_proxy::admission::limiter::departure::WaitingClient;
use http_proxy::body::deadline::Deadlines;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::graceful_close::Leave;
use model::moment::Moment;
use policy::admission::server_errors::is_server_error;
use request_telemetry::RequestTelemetry;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use tokio::time::Instant;

/// The state of one request. Dropping the context, as happens when the client disconnects, releases the slot.
pub(super) struct RequestContext<'a> {
    pub(super) sidecar: &'a Arc<Sidecar>,
    pub(super) downstream: &'a Downstream,
    /// A guard that tells the queue if the client gives up. Only a request that had to wait has one. The field comes
    /// before `slot`, so that the queue learns of the departure before it passes the slot on.
    pub(super) waiting_client: Option<Box<WaitingClient>>,
    pub(super) slot: Slot,
    /// The request's timeouts. They start on arrival, so time in the queue counts.
    pub(super) deadlines: Deadlines,
    pub(super) telemetry: RequestTelemetry,
    /// The nonce that identifies an activator's offer, or `None` for any other request. An offer must be served at
    /// once, or handed back with its nonce.
    pub(super) offer: Option<Box<[u8]>>,
    /// The latest clock reading, taken on arrival and again on leaving the queue.
    pub(super) now: Instant,
    /// The same time as `now`, on the clock that stats use.
    pub(super) moment: Moment,
}

/// What a request holds until the last byte of its response.
#[derive(Default)]
pub(super) struct Slot {
    /// The guard that counts the request for the autoscaler, or `None` if the request is not counted.
    pub(super) in_flight: Option<InFlightGuard>,
    /// The permit for a slot at the app, or `None` without a concurrency limit.
    pub(super) permit: Option<Permit>,
}

impl Slot {
    /// Counts the request as direct, because its client has disconnected and so no activator counts it any longer.
    pub(super) fn count_as_direct(&mut self) {
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.count_as_direct();
        }
    }

    /// Returns the signal that ends the response, if the response is an event stream that must end at shutdown. See
    /// [`InFlightGuard::track_event_stream`].
    #[inline]
    pub(super) fn track_event_stream(&mut self, is_event_stream: impl FnOnce() -> bool) -> Option<Leave> {
        self.in_flight.as_mut()?.track_event_stream(is_event_stream)
    }

    /// The same for a gRPC or Connect response. See [`InFlightGuard::track_rpc_stream`].
    pub(super) fn track_rpc_stream(&mut self) -> Option<Leave> {
        self.in_flight.as_mut()?.track_rpc_stream()
    }

    /// Releases the slot at `at`. Dropping the slot does the same, but has to read the clock.
    pub(super) fn release(self, at: Moment) {
        drop(self.permit);
        if let Some(in_flight) = self.in_flight {
            in_flight.leave(at);
        }
    }
}

impl RequestContext<'_> {
    /// Records that the request ends with an error from the sidecar, so that the queue does not conclude that the
    /// client gave up.
    pub(super) fn note_client_stayed(&mut self) {
        if let Some(client) = &mut self.waiting_client {
            client.dismiss();
        }
    }

    /// Records that the head of the app's response has arrived. `grpc_status` is the gRPC status in that head,
    /// which only a gRPC call that failed at once has.
    #[inline]
    pub(super) fn note_response(&mut self, status: u16, grpc_status: Option<u8>, at: Moment) {
        tracing::debug!(peer = %self.downstream.peer, status, "the app has responded");
        self.telemetry.answered_at(status, at);
        let Some(in_flight) = &self.slot.in_flight else { return };
        if status == 202 {
            note_accepted(self.sidecar, at);
        }
        if self.sidecar.retirement.is_due() && self.offer.is_none() {
            in_flight.consider_retiring(self.downstream);
        }
        let sent = self.moment;
        self.sidecar.abandoned.note_response(sent, at);
        if let Some(responses) = &self.sidecar.responses
            && !is_server_error(status, grpc_status)
        {
            responses.count_response(sent, at);
        }
    }

    /// Awaits `future`, but fails as soon as one of the request's deadlines passes.
    pub(super) fn within_deadlines<F: Future + Unpin>(
        &mut self,
        mut future: F,
    ) -> impl Future<Output = Result<F::Output, Rejection>> {
        poll_fn(move |cx| match Pin::new(&mut future).poll(cx) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => self.deadlines.poll_expired(cx).map(|reason| Err(reason.into())),
        })
    }
}

/// Records that the app has responded with 202, and so works on after its response.
#[cold]
pub(super) fn note_accepted(sidecar: &Sidecar, at: Moment) {
    if let Some(time) = sidecar.config.awake_after_accepted {
        sidecar.awake.extend(Cause::Accepted, at + time);
    }
}
