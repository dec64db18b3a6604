//! One body type for all requests and responses, with timeouts, metering and replay.

pub mod called;
pub mod deadline;
pub mod held;
pub mod incoming;
pub mod meter;
pub mod quiet;
pub mod replay;
pub mod request;
pub mod rpc;
pub mod transfer;
pub mod upload;

use crate::admission::memory;
use crate::body::meter::{Ended, Meter, Metered};
use crate::body::replay::{ReplayBody, View};
use crate::body::upload::Watched;
use crate::message::reason_code::ReasonCode;
use crate::protocol::{h1, http2};
use crate::server::blocked_write::{BlockedWrite, Progress};
use crate::server::downstream::{Busy, Downstream};
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::any::Any;
use std::pin::Pin;
use std::task::{Context, Poll};
use transfer::UpstreamBody;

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
    /// A timeout expired after the response started, so the response is visibly truncated.
    #[error("{0}")]
    Limit(ReasonCode),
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
    /// A request body that has arrived, although its sender has declared no length.
    Unsized(Option<Bytes>),
    Upload(Box<Watched>),
    Replay(View),
    Upstream(Box<dyn UpstreamBody>),
}

impl Body {
    #[inline]
    fn of(kind: Kind) -> Body {
        Body { kind, busy: None, meter: Metered::default() }
    }

    #[inline]
    pub(crate) fn upstream(body: Box<dyn UpstreamBody>) -> Body {
        Body::of(Kind::Upstream(body))
    }

    /// A request body that has arrived whole.
    #[inline]
    fn arrived(bytes: Bytes, is_sized: bool) -> Body {
        Body::of(if is_sized { Kind::Full(Some(bytes)) } else { Kind::Unsized(Some(bytes)) })
    }

    /// The length of a body that is wholly in memory.
    #[inline]
    pub fn arrived_bytes(&self) -> Option<usize> {
        match &self.kind {
            Kind::Empty => Some(0),
            Kind::Full(bytes) | Kind::Unsized(bytes) => Some(bytes.as_ref().map_or(0, Bytes::len)),
            _ => None,
        }
    }

    #[inline]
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

    /// How the body has ended, or `None` while more may follow.
    #[inline]
    fn end(&self) -> Option<Ended> {
        match &self.kind {
            Kind::Upstream(body) if body.is_end_stream() => body.ended(),
            Kind::Upstream(_) => None,
            _ => self.is_end_stream().then_some(Ended::Whole),
        }
    }

    /// The outcome to report when the body is dropped.
    fn left(&self) -> Ended {
        let ended = if let Kind::Upstream(body) = &self.kind { body.ended() } else { self.end() };
        ended.unwrap_or(Ended::Left)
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
        if let Kind::Upstream(body) = &mut self.kind
            && body.poll_cut(cx).is_ready()
        {
            return client.map_or(Poll::Ready(()), |client| write.poll_overdue(client, cx));
        }
        std::task::ready!(write.poll_stalled(client, progress, cx));
        self.meter.stalled();
        if let Kind::Upstream(body) = &mut self.kind {
            body.stalled();
        }
        Poll::Ready(())
    }

    /// On a response that waits for its client's window: keeps the request body moving, which the app may wait for.
    pub(crate) fn send_request_body(&mut self, cx: &mut Context<'_>) {
        if let Kind::Upstream(body) = &mut self.kind {
            body.send_request_body(cx);
        }
    }

    /// See [`h1::Handler::splice`].
    pub(crate) fn splice(&mut self, bytes_max: u64) -> Option<h1::Spliced> {
        match &mut self.kind {
            Kind::Upstream(body) if !self.meter.is_there() => body.splice(bytes_max),
            _ => None,
        }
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
    #[inline]
    pub fn charge_response(&mut self, client: &Downstream) -> bool {
        !client.has_several_requests() || self.charge_if_in_memory()
    }

    #[inline]
    pub fn empty() -> Body {
        Body::of(Kind::Empty)
    }

    /// Drops the content but keeps the meter.
    pub(crate) fn emptied(mut self) -> Body {
        if let Kind::Upstream(body) = &mut self.kind {
            body.discard();
        }
        self.kind = Kind::Empty;
        self
    }

    pub fn full(bytes: Bytes) -> Body {
        Body::of(Kind::Full(Some(bytes)))
    }

    /// Leaves the rest of the exchange to a task, which outlives a client that has sent all and left.
    #[cold]
    fn finish_upload(&mut self) {
        let Kind::Upstream(mut body) = std::mem::replace(&mut self.kind, Kind::Empty) else { return };
        let busy = self.busy.take();
        // The runtime is gone if its shutdown drops this body.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move {
                std::future::poll_fn(|cx| body.poll_upload(cx)).await;
                drop((body, busy));
            });
        }
    }

    /// A request body that may be sent again.
    pub(crate) fn replay(view: View) -> Body {
        Body::of(Kind::Replay(view))
    }

    /// A buffered request body from its start; empty for `None`.
    pub fn rewound(kept: Option<&ReplayBody>) -> Body {
        kept.map_or_else(Body::empty, |kept| Body::replay(kept.view()))
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let polled = match &mut self.kind {
            Kind::Empty => Poll::Ready(None),
            Kind::Full(bytes) | Kind::Unsized(bytes) => Poll::Ready(bytes.take().map(|bytes| Ok(Frame::data(bytes)))),
            Kind::Upload(upload) => upload.poll_frame(cx),
            Kind::Replay(view) => view.poll_frame(cx),
            Kind::Upstream(body) => body.poll_frame(cx),
        };
        if self.meter.is_there() {
            let end = self.end();
            self.meter.look(&polled, end);
        }
        polled
    }

    #[inline]
    fn is_end_stream(&self) -> bool {
        match &self.kind {
            Kind::Empty => true,
            Kind::Full(bytes) | Kind::Unsized(bytes) => bytes.is_none(),
            Kind::Upload(upload) => upload.incoming.is_end_stream(),
            Kind::Replay(view) => view.is_end_stream(),
            Kind::Upstream(body) => body.is_end_stream(),
        }
    }

    #[inline]
    fn size_hint(&self) -> SizeHint {
        match &self.kind {
            Kind::Empty => SizeHint::with_exact(0),
            Kind::Full(bytes) => SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64)),
            Kind::Upload(upload) => upload.incoming.size_hint(),
            Kind::Replay(view) => view.size_hint(),
            Kind::Upstream(body) => body.size_hint(),
            Kind::Unsized(_) => SizeHint::default(),
        }
    }
}

impl Drop for Body {
    #[inline]
    fn drop(&mut self) {
        if self.meter.is_there() {
            let how = self.left();
            self.meter.end(how);
        }
        let Kind::Upstream(body) = &mut self.kind else { return };
        match (body.take_timer(), &self.busy) {
            (Some(timer), Some(Busy(client))) => client.keep_timer(timer),
            (None, _) if body.awaits_upload() => self.finish_upload(),
            _ => {}
        }
    }
}
