//! Buffers the first 16 KiB of a request body, or on request more of it, so that the request can be retried.
//!
//! The body is also read while the request is queued, because on HTTP/1 only reading reveals a
//! disconnect.

use crate::admission::budget::{Budget, Reserve};
use crate::admission::memory::{self, KeptBody};
use crate::body::{Body, BodyError};
use crate::protocol::h1;
use bytes::Bytes;
use http::HeaderMap;
use http_body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};

/// Bytes of a body that are kept, so that it can be sent again.
pub const PREFIX_BYTES_MAX: usize = 16 * 1024;

/// The most that is kept of an offer. A proxy that refuses it in HTTP/1 discards this much, and so keeps its connection.
/// In HTTP/2, this covers the window of a stream that is not read, and one more read.
const OFFER_BYTES_MAX: u64 = h1::limits::DRAIN_BYTES_MAX;
/// Beyond this many frames, those that have been sent are joined.
const FRAMES_MAX: usize = 4096;
/// Smaller frames are copied, so that they do not each pin a read buffer.
const COPIED_BYTES_MAX: usize = 4096;
/// The usual gap between two chunks, or two HTTP/2 frames, in one read.
const FRAMING_BYTES_MAX: usize = 9;

/// Shared by all bodies of the process that are buffered by [`ReplayBody::for_retry`].
static RETRY_BUDGET: LazyLock<Arc<Budget>> =
    LazyLock::new(|| Arc::new(Budget::of_memory(usize::MAX / 16, Reserve::NONE)));

/// The result of reading ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filled {
    /// The whole body is buffered.
    Whole,
    /// The prefix is full; more of the body is to come.
    Prefix,
    /// The process's budget is used up.
    NoMemory,
}

/// A replayable body. Clones share it.
#[derive(Clone)]
pub struct ReplayBody {
    shared: Arc<Mutex<State>>,
}

struct State {
    source: Option<Body>,
    frames: Vec<Bytes>,
    /// The bytes that `budget` pays for.
    kept_bytes: usize,
    /// Pays for all other bytes of an offer.
    offered: Option<KeptBody>,
    /// Bytes buffered at most while the body is being sent.
    bytes_max: usize,
    trailers: Option<HeaderMap>,
    ended: bool,
    /// The source failed. Polling it again might report a normal end.
    failed: bool,
    /// Unbuffered data has been sent, so replay is impossible.
    spilled: bool,
    /// The buffered data exceeds the budget, so the request must not queue.
    unpaid: bool,
    /// Identifies the only view that may read.
    turn: u64,
    /// The frame that this view reads next.
    next: usize,
    hint: SizeHint,
    budget: Arc<Budget>,
}

impl Drop for State {
    fn drop(&mut self) {
        self.budget.give(self.kept_bytes);
    }
}

impl ReplayBody {
    /// Buffers the start of `source`.
    #[inline]
    pub(crate) fn within(source: Body, budget: &Arc<Budget>) -> ReplayBody {
        let mut state = State::empty(budget);
        state.hint = source.size_hint();
        state.source = Some(source);
        ReplayBody::of(state)
    }

    /// Buffers up to `bytes_max` of a body as it is sent. `None` if it is empty.
    pub fn for_retry(source: Body, bytes_max: usize) -> Option<ReplayBody> {
        (!source.is_end_stream()).then(|| {
            let mut state = State::empty(&RETRY_BUDGET);
            state.hint = source.size_hint();
            state.source = Some(source);
            state.bytes_max = bytes_max;
            ReplayBody::of(state)
        })
    }

    /// Stops buffering, because no retry will follow.
    pub(crate) fn commit(&self) {
        self.shared.lock().spill();
    }

    fn of(state: State) -> ReplayBody {
        ReplayBody { shared: Arc::new(Mutex::new(state)) }
    }

    /// Switches to `budget`, unless some of the body is buffered already.
    pub fn charge_to(&self, budget: &Arc<Budget>) {
        let mut state = self.shared.lock();
        if state.kept_bytes == 0 {
            state.budget = budget.clone();
        }
    }

    /// Reads ahead until the body ends, the prefix is full or the budget is exhausted. An error means that the client
    /// disconnected.
    pub fn poll_fill(&self, cx: &mut Context<'_>) -> Poll<Result<Filled, BodyError>> {
        self.poll_fill_within(cx, PREFIX_BYTES_MAX, |_| {})
    }

    /// Buffers the body until it ends or has `bytes_max`.
    pub async fn read_ahead(&self, bytes_max: usize) -> Result<Filled, BodyError> {
        std::future::poll_fn(|cx| self.poll_fill_within(cx, bytes_max, |_| {})).await
    }

    /// Like [`ReplayBody::poll_fill`] up to `bytes_max`. It calls `limit_reads` before each read with the bytes still
    /// wanted.
    pub(crate) fn poll_fill_within(
        &self,
        cx: &mut Context<'_>,
        bytes_max: usize,
        limit_reads: impl Fn(usize),
    ) -> Poll<Result<Filled, BodyError>> {
        let mut state = self.shared.lock();
        if state.unpaid {
            return Poll::Ready(Ok(Filled::NoMemory));
        }
        // Copied and joined, because each frame would pin a read buffer and may hold a single byte.
        let mut read = Vec::new();
        let had_trailers = state.trailers.is_some();
        let filled = loop {
            let wanted = bytes_max.saturating_sub(state.kept_bytes + read.len());
            if state.ended || wanted == 0 {
                break Poll::Ready(Ok(if state.ended { Filled::Whole } else { Filled::Prefix }));
            }
            limit_reads(wanted);
            match state.poll_source(cx) {
                Poll::Pending => break Poll::Pending,
                Poll::Ready(frame) => read.extend_from_slice(&frame?.unwrap_or_default()),
            }
        };
        let trailers = if had_trailers { 0 } else { state.trailers.as_ref().map_or(0, memory::of_fields) };
        state.keep(&read, trailers);
        if state.unpaid { Poll::Ready(Ok(Filled::NoMemory)) } else { filled }
    }

    /// True if the whole body is known to fit the prefix.
    pub fn fits_prefix(&self) -> bool {
        let state = self.shared.lock();
        state.ended || state.hint.upper().is_some_and(|upper| upper <= PREFIX_BYTES_MAX as u64)
    }

    /// Arranges that all that is sent can be sent again, unless the receiver has asked for more. False if it is too long
    /// for that, or there is no memory to spare. `has_flow_control`: the receiver must ask for more than a window.
    pub fn keep_for_offer(&self, has_flow_control: bool) -> bool {
        let is_small = self.fits_prefix();
        let mut state = self.shared.lock();
        let is_bounded = has_flow_control || state.hint.upper().is_some_and(|bytes| bytes <= OFFER_BYTES_MAX);
        let is_kept = is_small || (is_bounded && (state.offered.is_some() || memory::has_spare()));
        if is_kept && !state.spilled {
            state.offered.get_or_insert_with(KeptBody::new);
        }
        is_kept
    }

    /// True while sending it again is possible.
    pub(crate) fn can_be_sent_again(&self) -> bool {
        !self.shared.lock().spilled
    }

    /// Reads from the start, invalidating earlier views.
    pub(crate) fn view(&self) -> View {
        let mut state = self.shared.lock();
        state.turn += 1;
        state.next = 0;
        View { kept: self.clone(), turn: state.turn, done: false }
    }
}

impl State {
    fn empty(budget: &Arc<Budget>) -> State {
        State {
            source: None,
            frames: Vec::new(),
            kept_bytes: 0,
            offered: None,
            bytes_max: PREFIX_BYTES_MAX,
            next: 0,
            trailers: None,
            ended: false,
            failed: false,
            spilled: false,
            unpaid: false,
            turn: 0,
            hint: SizeHint::default(),
            budget: budget.clone(),
        }
    }

    /// The next data of the source; `None` at its end.
    fn poll_source(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, BodyError>> {
        if self.failed {
            return Poll::Ready(Err(h1::BodyError::Truncated.into()));
        }
        loop {
            let Some(source) = &mut self.source else {
                self.ended = true;
                return Poll::Ready(Ok(None));
            };
            match Pin::new(source).poll_frame(cx) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Some(Err(error))) => {
                    self.failed = true;
                    return Poll::Ready(Err(error));
                }
                Poll::Ready(None) => self.source = None,
                Poll::Ready(Some(Ok(frame))) => match frame.into_data() {
                    Ok(bytes) => {
                        if self.source.as_ref().is_some_and(HttpBody::is_end_stream) {
                            self.source = None;
                            self.ended = true;
                        }
                        return Poll::Ready(Ok(Some(bytes)));
                    }
                    Err(frame) => self.trailers = frame.into_trailers().ok(),
                },
            }
        }
    }

    /// Buffers data that no view has read, and pays for it and for `more` bytes.
    fn keep(&mut self, data: &[u8], more: usize) {
        if !data.is_empty() {
            let is_unread = self.frames.len() > self.next;
            let unread = self.frames.pop_if(|last| is_unread && last.len() < PREFIX_BYTES_MAX);
            self.frames.push([unread.as_deref().unwrap_or_default(), data].concat().into());
        }
        match data.len() + more {
            0 => {}
            bytes if self.budget.take(bytes) => self.kept_bytes += bytes,
            // The data has been read, so it is kept although the budget is used up.
            _ => self.unpaid = true,
        }
    }

    /// Buffers a frame that is being sent, or gives up on replay.
    fn record(&mut self, bytes: &Bytes) {
        if self.spilled || !self.pay_for(bytes.len()) {
            return self.spill();
        }
        if self.frames.len() >= FRAMES_MAX {
            self.frames = vec![self.frames.concat().into()];
            self.next = 1;
        }
        let copied = bytes.len() < COPIED_BYTES_MAX && self.frames.last().is_some_and(|last| !follows(last, bytes));
        self.frames.push(if copied { Bytes::copy_from_slice(bytes) } else { bytes.clone() });
        self.next += 1;
    }

    /// Returns whether a frame that is being sent may be buffered too.
    fn pay_for(&mut self, bytes: usize) -> bool {
        if let Some(offered) = &mut self.offered {
            return offered.add(bytes, OFFER_BYTES_MAX as usize);
        }
        let kept = self.kept_bytes + bytes;
        let may_keep = kept <= self.bytes_max && (kept <= PREFIX_BYTES_MAX || memory::has_spare());
        let is_paid = may_keep && self.budget.take(bytes);
        if is_paid {
            self.kept_bytes += bytes;
        }
        is_paid
    }

    fn spill(&mut self) {
        self.spilled = true;
        self.offered = None;
        self.frames.drain(..std::mem::take(&mut self.next));
        self.budget.give(self.kept_bytes);
        self.kept_bytes = 0;
    }
}

/// True if `next` lies just behind `last`, and so in a read buffer that is pinned already.
fn follows(last: &Bytes, next: &Bytes) -> bool {
    next.as_ptr().addr().checked_sub(last.as_ptr_range().end.addr()).is_some_and(|gap| gap <= FRAMING_BYTES_MAX)
}

/// One attempt's reader of a [`ReplayBody`].
pub(crate) struct View {
    kept: ReplayBody,
    turn: u64,
    done: bool,
}

impl View {
    pub(crate) fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        if self.done {
            return Poll::Ready(None);
        }
        let mut state = self.kept.shared.lock();
        if state.turn != self.turn {
            return Poll::Ready(Some(Err(BodyError::TakenBack)));
        }
        if let Some(bytes) = state.frames.get(state.next) {
            let bytes = bytes.clone();
            state.next += 1;
            return Poll::Ready(Some(Ok(Frame::data(bytes))));
        }
        let frame = if state.ended { Ok(None) } else { std::task::ready!(state.poll_source(cx)) };
        match frame {
            Err(error) => Poll::Ready(Some(Err(error))),
            Ok(Some(bytes)) => {
                state.record(&bytes);
                Poll::Ready(Some(Ok(Frame::data(bytes))))
            }
            Ok(None) => {
                self.done = true;
                Poll::Ready(state.trailers.clone().map(|trailers| Ok(Frame::trailers(trailers))))
            }
        }
    }

    pub(crate) fn is_end_stream(&self) -> bool {
        let state = self.kept.shared.lock();
        self.done || (state.ended && state.next >= state.frames.len() && state.trailers.is_none())
    }

    pub(crate) fn size_hint(&self) -> SizeHint {
        self.kept.shared.lock().hint
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_body_beyond_the_budget_is_sent_exactly_once() {
        let kept = ReplayBody::for_retry(Body::full(Bytes::from_static(b"hello")), 100).unwrap();
        kept.charge_to(&Arc::new(Budget::new(1)));
        let sent = http_body_util::BodyExt::collect(Body::replay(kept.view())).await.unwrap();
        assert_eq!(sent.to_bytes(), "hello");
        assert!(!kept.can_be_sent_again());
    }

    #[test]
    fn a_body_that_is_here_is_paid_for_or_does_not_wait() {
        let budget = Arc::new(Budget::new(10));
        let cx = &mut Context::from_waker(std::task::Waker::noop());
        let body = || ReplayBody::within(Body::full(Bytes::from_static(b"8 bytes.")), &budget);
        let first = body();
        let second = body();
        let filled = |kept: &ReplayBody, cx: &mut Context<'_>| match kept.poll_fill(cx) {
            Poll::Ready(Ok(filled)) => filled,
            _ => panic!("all of it is here"),
        };
        assert_eq!((filled(&first, cx), filled(&second, cx)), (Filled::Whole, Filled::NoMemory));
        assert!(second.can_be_sent_again() && second.fits_prefix() && budget.used() == 8);
        let mut view = second.view();
        let mut read = Vec::new();
        while let Poll::Ready(Some(Ok(frame))) = view.poll_frame(cx) {
            read.extend_from_slice(&frame.into_data().unwrap());
        }
        assert_eq!(read, b"8 bytes.");
        drop((first, second, view));
        assert_eq!(budget.used(), 0);
    }
}
