//! A watch goes with the bodies of its request, and ends with the answer's.

use super::watch::{End, Outcome, Watch};
use http::{HeaderMap, Response};
use hyper::body::Body as _;
use plumbing::body::Body;
use plumbing::clock;
use plumbing::meter::{Ended, Meter};
use policy::moment::Moment;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;

impl Watch {
    /// Counts the request's body as it is read.
    pub fn reads(&mut self, body: Body) -> Body {
        if self.is_off() || body.is_end_stream() {
            return body;
        }
        match self.reader() {
            Some(bytes) => body.metered(Box::new(Read(bytes))),
            None => body,
        }
    }

    /// An answer of ours, which is known in full: it ends here.
    pub fn answers(self, response: Response<Body>, end: End) -> Response<Body> {
        if !self.is_off() {
            let response_bytes = response.body().size_hint().exact().unwrap_or_default();
            self.finish(Outcome { status: response.status().as_u16(), end, response_bytes });
        }
        response
    }

    /// An answer of the app's: it ends with its body.
    pub fn passes_on(mut self, response: Response<Body>) -> Response<Body> {
        if self.is_off() {
            return response;
        }
        // A gRPC call that fails before its first message has its status in the headers.
        self.record_grpc_status(response.headers());
        let meter = self.meter(response.status().as_u16(), |_| {});
        response.map(|body| body.metered(Box::new(meter)))
    }

    /// Of an answer's body, with which the watch ends. `leave` is told when, and
    /// lets go of what the request holds, before anything is written down.
    pub fn meter(self, status: u16, leave: impl FnOnce(Moment) + Send + 'static) -> impl Meter + 'static {
        Written { watch: self, status, bytes: 0, leave: Some(leave) }
    }

    /// To be kept for as long as an upgraded connection lasts.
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
    watch: Watch,
    status: u16,
    bytes: u64,
    leave: Option<L>,
}

impl<L: FnOnce(Moment) + Send> Meter for Written<L> {
    fn passed(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }

    fn trailers(&mut self, fields: &HeaderMap) {
        self.watch.record_grpc_status(fields);
    }

    fn ended(&mut self, how: Ended, at: Instant) {
        let at = clock::at(at);
        if let Some(leave) = self.leave.take() {
            leave(at);
        }
        let outcome = Outcome { status: self.status, end: how.into(), response_bytes: self.bytes };
        self.watch.take().finish_at(outcome, at);
    }
}

/// The watch of an upgraded connection.
pub struct Tunnel(Option<Watch>);

impl Drop for Tunnel {
    fn drop(&mut self) {
        if let Some(watch) = self.0.take() {
            watch.finish(Outcome { status: 101, end: End::Tunnel, response_bytes: 0 });
        }
    }
}
