//! One body type for all requests and responses, with timeouts, metering and replay.

pub mod deadline;
pub mod held;
pub mod incoming;
pub mod meter;
pub mod quiet;
pub mod replay;
pub mod upload;

use crate::admission::memory;
use crate::body::deadline::Deadlines;
use crate::body::incoming::Incoming;
use crate::body::meter::{Ended, Meter, Metered};
use crate::body::replay::{ReplayBody, View};
use crate::body::upload::Watched;
use crate::client::Received;
use crate::message::grpc_status;
use crate::message::headers;
use crate::message::reason_code::ReasonCode;
use crate::protocol::h1;
use crate::protocol::http2;
use crate::released::reason::Reason;
use crate::server::blocked_write::{BlockedWrite, Progress};
use crate::server::downstream::{Busy, Downstream};
use crate::server::graceful_close::Leave;
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

/// A value that is dropped when a body ends, such as a slot.
pub type Guard = Box<dyn Any + Send>;

#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// The peer of an HTTP/1 connection failed.
    #[error("{0}")]
    Http1(#[from] h1::BodyError),
    /// The peer of an HTTP/2 connection failed.
    #[error("{0}")]
    Http2(#[from] http2::Error),
    /// This never occurs. Releases had the variant with this feature.
    #[cfg(feature = "hyper-http1")]
    #[error("{0}")]
    Hyper(#[from] hyper::Error),
    /// A timeout expired after the response started, so the response is visibly truncated.
    #[error("{0}")]
    Limit(Reason),
    /// A retry has taken the body over.
    #[error("the request was taken back")]
    TakenBack,
}

/// A body, of a request or of a response.
pub struct Body {
    kind: Kind,
    /// On a response: its connection is busy until the body is gone.
    busy: Option<Busy>,
    meter: Metered,
}

enum Kind {
    Empty,
    Full(Option<Bytes>),
    Incoming(Incoming),
    Upload(Box<Watched>),
    Replay(View),
    Carried(Arc<Carried>),
}

impl Body {
    fn of(kind: Kind) -> Body {
        Body { kind, busy: None, meter: Metered::default() }
    }

    pub(crate) fn keeping(mut self, busy: Option<Busy>) -> Body {
        self.busy = busy;
        self
    }

    pub fn metered(mut self, meter: Box<dyn Meter>) -> Body {
        self.meter = Metered::by(meter);
        self
    }

    /// Adds a meter beside the one that it may have.
    pub fn also_metered(mut self, meter: impl Meter + 'static) -> Body {
        self.meter.add(meter);
        self
    }

    /// The outcome to report when the body is dropped.
    fn left(&self) -> Ended {
        let cut = if let Kind::Carried(carried) = &self.kind { carried.state.lock().cut } else { None };
        match cut {
            Some(reason) => Ended::Limit(Reason::from_timeout(reason)),
            None if self.is_end_stream() => Ended::Whole,
            None => Ended::Left,
        }
    }

    /// Called instead of polling the body while its last frame cannot be written. Ready when the
    /// response must be abandoned: at the send timeout, or after one of the request's timeouts.
    pub(crate) fn poll_blocked(
        &mut self,
        write: &mut BlockedWrite,
        progress: Progress<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        let client = self.busy.as_ref().map(|busy| &*busy.0);
        if let (Kind::Carried(carried), Some(client)) = (&self.kind, client)
            && carried.poll_cut(cx).is_ready()
        {
            return write.poll_overdue(client, cx);
        }
        std::task::ready!(write.poll_stalled(client, progress, cx));
        self.meter.stalled();
        Poll::Ready(())
    }

    /// True for the body of a response that we generated.
    pub(crate) fn is_in_memory(&self) -> bool {
        matches!(self.kind, Kind::Full(_))
    }

    /// Charges the body of a response that we generated to the process's memory. Without memory
    /// the content is dropped, and the result is false.
    #[inline]
    pub(crate) fn charge_if_in_memory(&mut self) -> bool {
        let Kind::Full(Some(bytes)) = &mut self.kind else { return true };
        let paid = memory::own_response(std::mem::take(bytes));
        self.kind = paid.map_or(Kind::Empty, |paid| Kind::Full(Some(paid)));
        self.is_in_memory()
    }

    /// Charges the body of a response that we generated. False if it was dropped for lack of memory.
    /// A connection pays for one such response itself.
    #[doc(hidden)]
    #[inline]
    pub fn charge_response(&mut self, client: &Downstream) -> bool {
        !client.has_several_requests() || self.charge_if_in_memory()
    }

    pub fn empty() -> Body {
        Body::of(Kind::Empty)
    }

    /// Drops the content but keeps the meter.
    pub(crate) fn emptied(mut self) -> Body {
        self.kind = Kind::Empty;
        self
    }

    pub fn full(bytes: Bytes) -> Body {
        Body::of(Kind::Full(Some(bytes)))
    }

    /// A body that streams from the client.
    pub fn incoming(incoming: Incoming) -> Body {
        if incoming.is_end_stream() { Body::empty() } else { Body::of(Kind::Incoming(incoming)) }
    }

    /// A request body that may be sent again.
    pub fn replay(view: View) -> Body {
        Body::of(Kind::Replay(view))
    }

    /// A buffered request body from its start; empty for `None`.
    pub fn rewound(kept: Option<&ReplayBody>) -> Body {
        kept.map_or_else(Body::empty, |kept| Body::replay(kept.view()))
    }

    /// A streaming response body. Its connection and `guard` are released at the last byte or on a
    /// timeout.
    pub fn carried(received: Received, origin: Origin, deadlines: Deadlines, guard: Guard) -> Body {
        let load = Load { received, origin, deadlines, is_awaited: false, leave: None, _guard: guard };
        let reported = !matches!(origin, Origin::App { grpc: true });
        let state = State { load: Some(load), cut: None, reported, reader: None };
        let carried = Arc::new(Carried { state: Mutex::new(state) });
        carried.clone().arm();
        Body::of(Kind::Carried(carried))
    }

    /// Gives a streaming response of unknown length a proper end, at its first pause after `leave` has completed.
    #[doc(hidden)]
    pub fn end_when(&mut self, leave: Leave) {
        if let Kind::Carried(carried) = &self.kind
            && let Some(load) = &mut carried.state.lock().load
            && load.received.size_hint().exact().is_none()
        {
            load.leave = Some(leave);
        }
    }
}

/// Where a response comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    App {
        /// A gRPC response, whose trailers can report a timeout.
        grpc: bool,
    },
    /// A sidecar, which has already sanitized it.
    Pod,
}

struct Carried {
    state: Mutex<State>,
}

struct State {
    load: Option<Load>,
    cut: Option<ReasonCode>,
    /// A timeout has been reported in trailers, or cannot be.
    reported: bool,
    reader: Option<Waker>,
}

struct Load {
    received: Received,
    origin: Origin,
    deadlines: Deadlines,
    /// The reader has taken all that has arrived.
    is_awaited: bool,
    leave: Option<Leave>,
    _guard: Guard,
}

impl Load {
    /// Returns the connection to its pool.
    fn complete(self) {
        self.received.put_back();
    }
}

impl Carried {
    /// Has the timer call [`Carried::wake`] instead of the reader. The body of a stalled client is
    /// not polled, but must still release its slot.
    fn arm(self: Arc<Self>) {
        let waker = Waker::from(self.clone());
        let mut state = self.state.lock();
        let Some(load) = state.load.as_mut() else { return };
        let cx = &mut Context::from_waker(&waker);
        let deadlines = &mut load.deadlines;
        let expired =
            if load.is_awaited { deadlines.poll_expired(cx) } else { deadlines.poll_expired_while_blocked(cx) };
        let Poll::Ready(reason) = expired else { return };
        state.cut = Some(reason);
        let load = state.load.take();
        let reader = state.reader.take();
        drop(state);
        // Dropping it wakes other requests, so do that outside the lock.
        drop(load);
        if let Some(reader) = reader {
            reader.wake();
        }
    }

    fn poll_frame(&self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let mut state = self.state.lock();
        if let Some(reason) = state.cut {
            if !std::mem::replace(&mut state.reported, true) {
                return Poll::Ready(Some(Ok(Frame::trailers(grpc_status::trailers_of_cut_call(reason)))));
            }
            return Poll::Ready(Some(Err(BodyError::Limit(Reason::from_timeout(reason)))));
        }
        let Some(load) = state.load.as_mut() else { return Poll::Ready(None) };
        let polled = Pin::new(&mut load.received).poll_frame(cx);
        load.is_awaited = polled.is_pending();
        match polled {
            Poll::Pending if load.leave.as_mut().is_some_and(|leave| leave.as_mut().poll(cx).is_ready()) => {
                let load = state.load.take();
                drop(state);
                drop(load);
                Poll::Ready(None)
            }
            Poll::Pending => {
                state.reader = Some(cx.waker().clone());
                Poll::Pending
            }
            Poll::Ready(Some(Ok(frame))) => {
                load.deadlines.wrote();
                let frame = headers::trailers_to_client(frame, load.origin != Origin::Pod);
                let ended = load.received.is_end_stream();
                let load = if ended { state.load.take() } else { None };
                drop(state);
                load.into_iter().for_each(Load::complete);
                Poll::Ready(Some(Ok(frame)))
            }
            Poll::Ready(end) => {
                let load = state.load.take();
                drop(state);
                match end {
                    Some(Err(error)) => {
                        let timeout = load.and_then(|load| load.deadlines.expired_at_sidecar());
                        Poll::Ready(Some(Err(timeout.map(Reason::from_timeout).map_or(error, BodyError::Limit))))
                    }
                    _ => {
                        load.into_iter().for_each(Load::complete);
                        Poll::Ready(None)
                    }
                }
            }
        }
    }

    /// Ready once a timeout has cut the body off.
    fn poll_cut(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        if state.cut.is_some() {
            return Poll::Ready(());
        }
        state.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    /// The reader is gone.
    fn abandon(&self) {
        let load = self.state.lock().load.take();
        if let Some(load) = load
            && load.received.is_end_stream()
        {
            load.complete();
        }
    }
}

impl Wake for Carried {
    fn wake(self: Arc<Self>) {
        self.arm();
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let polled = match &mut self.kind {
            Kind::Empty => Poll::Ready(None),
            Kind::Full(bytes) => Poll::Ready(bytes.take().map(|bytes| Ok(Frame::data(bytes)))),
            Kind::Incoming(incoming) => Pin::new(incoming).poll_frame(cx),
            Kind::Upload(upload) => upload.poll_frame(cx),
            Kind::Replay(view) => view.poll_frame(cx),
            Kind::Carried(carried) => carried.poll_frame(cx),
        };
        if self.meter.is_there() {
            let last = self.is_end_stream();
            self.meter.look(&polled, last);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        match &self.kind {
            Kind::Empty => true,
            Kind::Full(bytes) => bytes.is_none(),
            Kind::Incoming(incoming) => incoming.is_end_stream(),
            Kind::Upload(upload) => upload.incoming.is_end_stream(),
            Kind::Replay(view) => view.is_end_stream(),
            Kind::Carried(carried) => {
                let state = carried.state.lock();
                state.cut.is_none() && state.load.as_ref().is_none_or(|load| load.received.is_end_stream())
            }
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.kind {
            Kind::Empty => SizeHint::with_exact(0),
            Kind::Full(bytes) => SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64)),
            Kind::Incoming(incoming) => incoming.size_hint(),
            Kind::Upload(upload) => upload.incoming.size_hint(),
            Kind::Replay(view) => view.size_hint(),
            Kind::Carried(carried) => {
                let state = carried.state.lock();
                match (&state.load, state.cut) {
                    (Some(load), _) => load.received.size_hint(),
                    (None, None) => SizeHint::with_exact(0),
                    // Unknown, so that a truncated response does not look complete.
                    (None, Some(_)) => SizeHint::default(),
                }
            }
        }
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        if self.meter.is_there() {
            let how = self.left();
            self.meter.end(how);
        }
        if let Kind::Carried(carried) = &self.kind {
            carried.abandon();
        }
    }
}
