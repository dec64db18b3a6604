//! Ties a request's telemetry to its bodies, so that it ends with the response.

use super::request::{End, Outcome, RequestTelemetry};
use http::{HeaderMap, Response};
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::body::meter::{Ended, Meter};
use http_proxy::message::grpc_status;
use model::moment::Moment;
use runtime::clock;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;

impl RequestTelemetry {
    /// Counts the request's body as it is read.
    #[inline]
    pub fn reads(&mut self, body: Body) -> Body {
        if let Some(bytes) = body.arrived_bytes() {
            self.note_arrived(bytes);
            return body;
        }
        match self.reader() {
            Some(bytes) => body.metered(Box::new(Read(bytes))),
            None => body,
        }
    }

    /// Finishes with a response that we generated.
    pub fn answers(self, response: Response<Body>, end: End) -> Response<Body> {
        if !self.is_off() {
            let response_bytes = response.body().size_hint().exact().unwrap_or_default();
            self.finish(Outcome { status: response.status().as_u16(), end, response_bytes });
        }
        response
    }

    /// Finishes when the upstream's response body ends.
    pub fn passes_on(mut self, response: Response<Body>) -> Response<Body> {
        if self.is_off() {
            return response;
        }
        // A gRPC call that fails before its first message has its status in the headers.
        self.note_grpc_status(grpc_status::code(response.headers()));
        let meter = self.meter(response.status().as_u16(), |_| {});
        response.map(|body| body.metered(Box::new(meter)))
    }

    /// A meter that finishes with the response body. It calls `leave` first, so that the slot is
    /// released before anything is recorded.
    pub fn meter(self, status: u16, leave: impl FnOnce(Moment) + Send + 'static) -> impl Meter + 'static {
        Written { telemetry: self, status, bytes: 0, leave: Some(leave) }
    }

    /// Returns a guard to keep for the life of an upgraded connection.
    pub fn tunnels(self) -> Tunnel {
        Tunnel(Some(self))
    }
}

impl From<Ended> for End {
    fn from(how: Ended) -> End {
        match how {
            Ended::Whole => End::Whole,
            Ended::Broken => End::Cut,
            Ended::Limit(_) => End::TimedOut,
            Ended::Left => End::ClientGone,
        }
    }
}

struct Read(Arc<AtomicU64>);

impl Meter for Read {
    fn passed(&mut self, bytes: usize) {
        self.0.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn ended(&mut self, _: Ended, _: Instant) {}
}

struct Written<L> {
    telemetry: RequestTelemetry,
    status: u16,
    bytes: u64,
    leave: Option<L>,
}

impl<L: FnOnce(Moment) + Send> Meter for Written<L> {
    fn passed(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }

    fn trailers(&mut self, fields: &HeaderMap) {
        self.telemetry.note_grpc_status(grpc_status::code(fields));
    }

    fn ended(&mut self, how: Ended, at: Instant) {
        let at = clock::at(at);
        if let Some(leave) = self.leave.take() {
            leave(at);
        }
        let outcome = Outcome { status: self.status, end: how.into(), response_bytes: self.bytes };
        self.telemetry.take().finish_at(outcome, at);
    }
}

/// Finishes an upgraded connection's telemetry when dropped.
pub struct Tunnel(Option<RequestTelemetry>);

impl Drop for Tunnel {
    fn drop(&mut self) {
        if let Some(telemetry) = self.0.take() {
            telemetry.finish(Outcome { status: 101, end: End::Tunnel, response_bytes: 0 });
        }
    }
}
