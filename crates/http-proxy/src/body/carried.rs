//! An upstream's response body on its way to the client, and the ways in which it can end early.

use super::deadline::Deadlines;
use super::meter::Ended;
use super::rpc::RpcStream;
use super::{BodyError, Guard};
use crate::client::Received;
use crate::message::headers;
use crate::message::reason_code::ReasonCode;
use crate::protocol::http2;
use crate::released::reason::Reason;
use crate::server::graceful_close::Leave;
use bytes::Bytes;
use http_body::{Body as _, Frame, SizeHint};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

type NextFrame = Option<Result<Frame<Bytes>, BodyError>>;

pub(super) struct Carried {
    state: Mutex<State>,
}

struct State {
    load: Option<Load>,
    /// The timeout that has expired.
    cut: Option<ReasonCode>,
    rpc: Option<RpcStream>,
    /// Set once we have ended a call with a status of our own.
    interrupted: Option<Ended>,
    reader: Option<Waker>,
}

struct Load {
    received: Received,
    is_from_app: bool,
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

impl State {
    /// The frame that ends a call with the status of `reason`. `None` if the body is no call, or can carry none now.
    #[cold]
    fn interrupt(&mut self, reason: ReasonCode, how: Ended) -> Option<Frame<Bytes>> {
        let last = self.rpc.take()?.last_frame(reason)?;
        self.interrupted = Some(how);
        Some(last)
    }

    #[cold]
    fn time_out(&mut self, reason: ReasonCode) -> Result<Frame<Bytes>, BodyError> {
        let limit = Reason::from_timeout(reason);
        self.interrupt(reason, Ended::Limit(limit)).ok_or(BodyError::Limit(limit))
    }

    /// What the client gets when the upstream's body fails.
    #[cold]
    fn fail(&mut self, error: BodyError) -> Result<Frame<Bytes>, BodyError> {
        if let Some(reason) = self.load.as_ref().and_then(|load| load.deadlines.expired_at_sidecar()) {
            return self.time_out(reason);
        }
        // A reset of this stream alone is the app's own reply, which the client would also get without us.
        if matches!(error, BodyError::Http2(http2::Error::Reset(_) | http2::Error::GivenUp(_))) {
            return Err(error);
        }
        self.interrupt(ReasonCode::StreamInterrupted, Ended::Broken).ok_or(error)
    }
}

impl Carried {
    #[inline]
    pub(super) fn start(
        received: Received,
        is_from_app: bool,
        rpc: Option<RpcStream>,
        deadlines: Deadlines,
        guard: Guard,
    ) -> Arc<Carried> {
        let load = Load { received, is_from_app, deadlines, is_awaited: false, leave: None, _guard: guard };
        let state = State { load: Some(load), cut: None, rpc, interrupted: None, reader: None };
        let carried = Arc::new(Carried { state: Mutex::new(state) });
        carried.clone().arm();
        carried
    }

    /// See [`super::Body::end_when`].
    pub(super) fn end_when(&self, leave: Leave) {
        if let Some(load) = &mut self.state.lock().load
            && load.received.size_hint().exact().is_none()
        {
            load.leave = Some(leave);
        }
    }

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

    pub(super) fn poll_frame(&self, cx: &mut Context<'_>) -> Poll<NextFrame> {
        let mut locked = self.state.lock();
        let state = &mut *locked;
        let Some(load) = state.load.as_mut() else {
            let unreported = if state.interrupted.is_none() { state.cut } else { None };
            return Poll::Ready(unreported.map(|reason| state.time_out(reason)));
        };
        let polled = Pin::new(&mut load.received).poll_frame(cx);
        load.is_awaited = polled.is_pending();
        let (last, is_whole) = match polled {
            Poll::Pending => {
                let must_end = load.leave.as_mut().is_some_and(|leave| {
                    state.rpc.as_ref().is_none_or(RpcStream::is_between_messages) && leave.as_mut().poll(cx).is_ready()
                });
                if !must_end {
                    state.reader = Some(cx.waker().clone());
                    return Poll::Pending;
                }
                (state.interrupt(ReasonCode::Draining, Ended::Whole).map(Ok), false)
            }
            Poll::Ready(Some(Ok(frame))) => {
                load.deadlines.wrote();
                if let Some(rpc) = &mut state.rpc
                    && let Some(data) = frame.data_ref()
                {
                    rpc.pass(data);
                }
                let frame = Some(Ok(headers::trailers_to_client(frame, load.is_from_app)));
                if !load.received.is_end_stream() {
                    return Poll::Ready(frame);
                }
                (frame, true)
            }
            Poll::Ready(Some(Err(error))) => (Some(state.fail(error)), false),
            Poll::Ready(None) => (None, true),
        };
        let load = state.load.take();
        drop(locked);
        if is_whole {
            load.into_iter().for_each(Load::complete);
        }
        Poll::Ready(last)
    }

    /// See [`Received::send_request_body`].
    pub(super) fn send_request_body(&self, cx: &mut Context<'_>) {
        if let Some(load) = &mut self.state.lock().load {
            load.received.send_request_body(cx);
        }
    }

    /// The timeout that has cut the body off.
    pub(super) fn cut(&self) -> Option<ReasonCode> {
        self.state.lock().cut
    }

    /// Ready once a timeout has cut the body off.
    pub(super) fn poll_cut(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        if state.cut.is_some() {
            return Poll::Ready(());
        }
        state.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    /// How the body has ended, or `None` while a frame or an error may follow.
    #[inline]
    pub(super) fn end(&self) -> Option<Ended> {
        let state = self.state.lock();
        let is_read = state.cut.is_none() && state.load.as_ref().is_none_or(|load| load.received.is_end_stream());
        state.interrupted.or(is_read.then_some(Ended::Whole))
    }

    pub(super) fn size_hint(&self) -> SizeHint {
        let state = self.state.lock();
        match (&state.load, state.cut) {
            (Some(load), _) => load.received.size_hint(),
            (None, None) => SizeHint::with_exact(0),
            // Unknown, so that a truncated response does not look complete.
            (None, Some(_)) => SizeHint::default(),
        }
    }

    /// The reader is gone.
    pub(super) fn abandon(&self) {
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
