//! Watches a request body arrive: applies the body timeout and size limit, and records whether the client was slow.

use super::deadline::Deadlines;
use super::incoming::Incoming;
use super::quiet::{OpenStream, Streams};
use super::{Body, BodyError, Kind};
use crate::message::fields::Fields;
use crate::message::grpc_status::Rpc;
use crate::protocol::h1;
use crate::scheduling::stall::StallTimer;
use crate::scheduling::wheel::Wheel;
use crate::server::downstream::Downstream;
use bytes::Bytes;
use http_body::{Body as _, Frame};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// A client that made us wait this long in all may be why its request failed.
const SLOW: Duration = Duration::from_millis(100);

/// The progress of a request body. Clones share it.
#[derive(Clone)]
pub struct Upload(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    timeout: Option<Duration>,
    last_read: Option<Instant>,
    waiting_since: Option<Instant>,
    waited: Duration,
    failed: bool,
    timed_out: bool,
    /// The bytes that may still arrive.
    allowance: Option<u64>,
    too_large: bool,
    ended: bool,
    /// The idle timeout for after the body.
    read_timeout: Option<Duration>,
    /// Records each read as data of the response stream, once that has begun.
    streams: Option<Arc<Streams>>,
}

impl Upload {
    /// Returns the body to read instead of `incoming` and, unless all of it has arrived, its progress.
    #[inline]
    pub fn watch(mut incoming: Incoming, headers: &Fields, client: &Downstream) -> (Body, Option<Upload>) {
        if incoming.is_end_stream() {
            return (Body::empty(), None);
        }
        // The caller watches its client already.
        if let Incoming::Called(passed) = incoming {
            return (passed.body, passed.upload);
        }
        let is_sized = incoming.size_hint().exact().is_some();
        if let Some(bytes) = incoming.take_arrived() {
            return (Body::arrived(bytes, is_sized), None);
        }
        let timeout = match client.body_timeout() {
            Some(timeout) if !is_message_stream(&incoming, headers) => Some(timeout),
            _ => None,
        };
        let upload = Upload(Arc::new(Mutex::new(State { timeout, ..State::default() })));
        let wheel = client.worker.wheel().clone();
        let watched = Watched { incoming, upload: upload.clone(), wheel, timer: None, reads: 0 };
        (Body::of(Kind::Upload(Box::new(watched))), Some(upload))
    }

    /// Makes progress restart the idle timeout of `deadlines`.
    pub fn extend(&self, deadlines: &mut Deadlines) {
        deadlines.upload = Some(self.clone());
    }

    /// [`Upload::extend`] with an idle timeout of its own until the body has been sent.
    pub fn extend_with(&self, deadlines: &mut Deadlines, send_timeout: Option<Duration>) {
        self.extend(deadlines);
        self.0.lock().read_timeout = deadlines.begin_sending(send_timeout);
    }

    /// Makes the body fail instead of exceeding `bytes`. Call it before anything is read.
    pub fn limit(&self, bytes: u64) {
        self.0.lock().allowance = Some(bytes);
    }

    /// What the limit leaves.
    pub fn allowance(&self) -> Option<u64> {
        self.0.lock().allowance
    }

    /// True once the body has exceeded its limit.
    pub fn is_too_large(&self) -> bool {
        self.0.lock().too_large
    }

    /// Ends the body timeout. In a full-duplex exchange the client may be quiet for long.
    pub fn response_began(&self) {
        self.0.lock().timeout = None;
    }

    /// Makes the rest of the body count as data of the response's stream.
    pub fn belongs_to(&self, stream: &OpenStream) {
        self.0.lock().streams = Some(stream.streams().clone());
    }

    /// Records that the body is overdue by another limit.
    pub fn time_out(&self) {
        self.0.lock().timed_out = true;
    }

    /// True once the body timeout has passed.
    pub fn has_timed_out(&self) -> bool {
        self.0.lock().timed_out
    }

    /// True once the client has broken the body off, or the body has exceeded a limit.
    pub(crate) fn has_failed(&self) -> bool {
        let state = self.0.lock();
        state.failed || state.timed_out
    }

    /// True if the body failed or was slow, so that a failed request is not the upstream's fault.
    pub fn is_at_fault(&self) -> bool {
        let state = self.0.lock();
        state.failed || state.waiting_since.is_some() || state.waited >= SLOW
    }

    pub(super) fn last_read(&self) -> Option<Instant> {
        self.0.lock().last_read
    }

    /// True while it is the client that holds the upload up.
    pub(super) fn is_awaited(&self) -> bool {
        self.0.lock().waiting_since.is_some()
    }

    /// Once the whole body has been read, the idle timeout that follows.
    pub(super) fn next_timeout(&self) -> Option<Option<Duration>> {
        Some(self.0.lock()).filter(|state| state.ended).map(|state| state.read_timeout)
    }
}

/// True for a gRPC or Connect stream, whose messages may be any time apart.
fn is_message_stream(incoming: &Incoming, headers: &Fields) -> bool {
    matches!(incoming, Incoming::Http2(_)) && incoming.size_hint().exact().is_none() && Rpc::of(headers).is_some()
}

/// The body that reports to an [`Upload`].
pub(super) struct Watched {
    pub(super) incoming: Incoming,
    upload: Upload,
    wheel: Wheel,
    timer: Option<StallTimer>,
    reads: u64,
}

impl Watched {
    /// The timer runs only while this is polled, so it never cuts an upload that we are holding back.
    pub(super) fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let polled = Pin::new(&mut self.incoming).poll_frame(cx);
        let mut state = self.upload.0.lock();
        let now = Instant::now();
        if let Poll::Ready(frame) = polled {
            self.reads += 1;
            state.last_read = Some(now);
            if let Some(streams) = &state.streams {
                streams.note_data();
            }
            if let Some(since) = state.waiting_since.take() {
                state.waited += now - since;
            }
            state.failed |= matches!(frame, Some(Err(_)));
            state.ended = frame.is_none() || self.incoming.is_end_stream();
            if let (Some(allowance), Some(Ok(frame))) = (state.allowance, &frame) {
                state.allowance = allowance.checked_sub(frame.data_ref().map_or(0, Bytes::len) as u64);
                if state.allowance.is_none() {
                    state.too_large = true;
                    state.failed = true;
                    return failure("the request body is too large");
                }
            }
            return Poll::Ready(frame);
        }
        state.waiting_since.get_or_insert(now);
        let Some(timeout) = state.timeout else { return Poll::Pending };
        let progress = || match &self.incoming {
            Incoming::Http2(body) => Some(body.progress()? + (self.reads << 32)),
            _ => Some(self.reads),
        };
        ready!(self.timer.get_or_insert_with(|| StallTimer::new(&self.wheel, timeout, progress())).poll(cx, progress));
        state.timed_out = true;
        failure("the request body timed out")
    }
}

#[cold]
fn failure(cause: &str) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
    Poll::Ready(Some(Err(h1::BodyError::Connection(cause.to_owned()).into())))
}
