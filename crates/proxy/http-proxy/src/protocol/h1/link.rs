//! The state that a downstream connection's task, the driver, shares with its request.
//!
//! The socket wakes only the driver. A request body reads with the driver's waker, so another task
//! can poll it without losing a wake-up.

use super::decode::Decoder;
use super::inbox::Inbox;
use super::limits::{DRAIN_BYTES_MAX, HELD_READ_BYTES, INTERIM_BYTES_MAX, READ_AHEAD_BYTES_MAX};
use super::malformed::Malformed;
use super::presence::{DisconnectHint, Seen};
use super::request::Parsed;
use super::upgrade::Upgraded;
use crate::message::fields::Fields;
use crate::message::name::Names;
use crate::net::outbox::Outbox;
use crate::net::socket::Socket;
use crate::net::unacked;
use http::{StatusCode, Version};
use parking_lot::{Mutex, MutexGuard};
use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::io::Interest;
use tokio::sync::oneshot;
use tokio::time::Instant;

pub(super) struct Link(Mutex<State>);

/// Closes the socket when the driver is dropped, even if a request body outlives it.
pub(super) struct Open(pub(super) Arc<Link>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// How far the current request's response has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The client speaks HTTP/1.0, or has sent no request yet.
    WithoutInterim,
    /// 1xx responses may be sent.
    Open,
    /// The same, and the client waits for `100 Continue`.
    AwaitsContinue,
    /// We have sent `100 Continue`, so the app's is redundant.
    Continued,
    /// The final response has begun. Before that, EOF within the request body means a disconnect; after it, the client
    /// may only have stopped uploading.
    Responding,
    /// It has been written, and the driver waits until the request body has been read.
    Responded,
}

impl Stage {
    fn allows_interim(self) -> bool {
        matches!(self, Stage::Open | Stage::AwaitsContinue | Stage::Continued)
    }
}

/// What has become of the current request's body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyUse {
    Unread,
    Read,
    Dropped,
}

pub(super) struct State {
    /// `None` once it was handed over.
    pub(super) socket: Option<Socket>,
    pub(super) inbox: Inbox,
    pub(super) decoder: Decoder,
    /// Identifies the current request, so that an earlier request's body cannot read.
    pub(super) turn: u64,
    /// Waits for more of the body.
    pub(super) reader: Option<Waker>,
    pub(super) body: BodyUse,
    /// Interim responses that have not been written. Boxed: they are rare, and
    /// there are many connections.
    interim: Option<Box<Outbox>>,
    /// When the upstream last sent a 1xx response. One for an earlier request precedes the current one's timeouts.
    pub(super) last_interim: Option<Instant>,
    pub(super) stage: Stage,
    pub(super) malformed: Option<Malformed>,
    pub(super) broken: bool,
    /// At EOF, the buffered input completed the request.
    whole: bool,
    driver: Option<Waker>,
    driving: bool,
    pub(super) upgrade: Option<oneshot::Sender<Upgraded>>,
}

impl Link {
    pub(super) fn new(socket: Socket) -> Arc<Link> {
        Arc::new(Link(Mutex::new(State {
            socket: Some(socket),
            inbox: Inbox::default(),
            decoder: Decoder::EMPTY,
            turn: 0,
            reader: None,
            body: BodyUse::Unread,
            interim: None,
            last_interim: None,
            stage: Stage::WithoutInterim,
            malformed: None,
            broken: false,
            whole: false,
            driver: None,
            driving: false,
            upgrade: None,
        })))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Marks the driver as polling the request, which therefore need not wake it.
    pub(super) fn enter(&self, cx: &Context<'_>) {
        let mut state = self.0.lock();
        state.driving = true;
        state.drive_by(cx);
    }

    pub(super) fn leave(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.lock();
        state.driving = false;
        state
    }

    /// Closes the socket, even if a request body still refers to it.
    pub(super) fn close(&self) {
        let mut state = self.0.lock();
        state.turn += 1;
        state.broken = true;
        let held = (state.socket.take(), state.reader.take(), state.driver.take(), state.upgrade.take());
        drop(state);
        let (socket, reader, ..) = held;
        drop(socket);
        if let Some(reader) = reader {
            reader.wake();
        }
    }

    /// Queues an interim response, or drops it for a client that takes none. False if none can be sent any more.
    pub(super) fn interim(&self, turn: u32, status: StatusCode, fields: &Fields) -> bool {
        let mut state = self.0.lock();
        if state.turn as u32 != turn {
            return false;
        }
        state.last_interim = Some(Instant::now());
        if !state.stage.allows_interim() || state.broken {
            return false;
        }
        let is_continue = status == StatusCode::CONTINUE;
        let is_awaited = is_continue && state.stage == Stage::AwaitsContinue;
        let is_backed_up = state.interim.as_ref().is_some_and(|queued| queued.len() >= INTERIM_BYTES_MAX);
        if (is_continue && state.stage == Stage::Continued) || (is_backed_up && !is_awaited) {
            return true;
        }
        state.queue_interim(status, fields);
        state.wake_driver();
        true
    }

    /// After the response: lets the request body be read on. Ready once it has been, or nobody wants it any more.
    pub(super) fn poll_body_read(&self, cx: &mut Context<'_>) -> Poll<()> {
        // The body's reader finds out itself that the client is gone, after all that the client has sent.
        let _ = self.poll_watch(cx);
        let mut state = self.0.lock();
        state.stage = Stage::Responded;
        if state.decoder.is_done() || state.body == BodyUse::Dropped { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Called before the driver sleeps: flushes 1xx responses, reads ahead, and reports a possible
    /// disconnect.
    pub(super) fn poll_watch(&self, cx: &mut Context<'_>) -> Poll<Seen> {
        let mut reader = None;
        let seen = {
            let mut state = self.0.lock();
            state.drive_by(cx);
            match state.poll_flush_interim(cx) {
                Poll::Ready(Err(_)) => Poll::Ready(Seen::Gone),
                _ => state.poll_watch(&mut reader, cx),
            }
        };
        // Wake outside the lock, since the task may run at once.
        if let Some(reader) = reader {
            reader.wake();
        }
        seen
    }
}

impl State {
    /// Starts a request, and returns its turn.
    #[inline]
    pub(super) fn begin(&mut self, request: &Parsed) -> u64 {
        self.turn += 1;
        self.decoder = request.decoder.clone();
        self.reader = None;
        self.body = BodyUse::Unread;
        self.stage = match request.head.version {
            _ if request.expects_continue => Stage::AwaitsContinue,
            Version::HTTP_11 => Stage::Open,
            _ => Stage::WithoutInterim,
        };
        self.upgrade = None;
        self.whole = self.inbox.ended && self.decoder.would_end_with(&self.inbox.bytes);
        self.turn
    }

    /// Invalidates the finished request's body. Returns its reader, which must be woken.
    pub(super) fn finish(&mut self) -> Option<Waker> {
        self.turn += 1;
        self.reader.take()
    }

    /// Records the driver's waker.
    fn drive_by(&mut self, cx: &Context<'_>) {
        match &mut self.driver {
            Some(waker) if waker.will_wake(cx.waker()) => {}
            waker => {
                *waker = Some(cx.waker().clone());
                self.inbox.waits = false;
            }
        }
    }

    /// Reads once; 0 at the end. For the driver.
    pub(super) fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        self.drive_by(cx);
        let Some(socket) = &mut self.socket else { return Poll::Ready(Err(io::ErrorKind::NotConnected.into())) };
        if self.inbox.waits && socket.is_silent() {
            // This task's waker is already registered.
            return Poll::Pending;
        }
        let read = self.inbox.poll_fill(socket, cx);
        self.note(&read);
        read
    }

    /// Reads once for the body, with the driver's waker.
    pub(super) fn poll_fill_for_reader(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let Some(socket) = &mut self.socket else { return Poll::Ready(Err(io::ErrorKind::NotConnected.into())) };
        let read = match &self.driver {
            Some(driver) => self.inbox.poll_fill(socket, &mut Context::from_waker(driver)),
            None => self.inbox.poll_fill(socket, cx),
        };
        self.note(&read);
        read
    }

    fn note(&mut self, read: &Poll<io::Result<usize>>) {
        match read {
            Poll::Ready(Ok(0)) => self.whole = self.decoder.would_end_with(&self.inbox.bytes),
            Poll::Ready(Err(_)) => self.broken = true,
            _ => {}
        }
    }

    /// Writes queued 1xx responses.
    pub(super) fn poll_flush_interim(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.interim.is_none() {
            return Poll::Ready(Ok(()));
        }
        self.poll_flush_all(&mut Outbox::default(), cx)
    }

    /// Probes a client after EOF with a 1xx response. A closed socket resets the connection; a
    /// half-closed client ignores it. An error means that the client is gone.
    pub(super) fn poll_probe_client(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if !self.stage.allows_interim() || self.socket.is_none() {
            return Ok(());
        }
        if self.interim.is_none() {
            self.interim.get_or_insert_default().copy(b"HTTP/1.1 100 Continue\r\n\r\n");
        }
        match self.poll_flush_interim(cx) {
            Poll::Ready(written) => written,
            Poll::Pending => Ok(()),
        }
    }

    /// Writes interim responses, then `out`.
    pub(super) fn poll_flush_all(&mut self, out: &mut Outbox, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(socket) = &mut self.socket else { return Poll::Ready(Err(io::ErrorKind::NotConnected.into())) };
        if let Some(interim) = &mut self.interim {
            std::task::ready!(interim.poll_flush(socket, cx))?;
            self.interim = None;
        }
        out.poll_flush(socket, cx)
    }

    /// See [`Outbox::try_write_last`].
    pub(super) fn try_write_last(&self, out: &mut Outbox) {
        if let (Some(socket), None) = (&self.socket, &self.interim) {
            out.try_write_last(socket);
        }
    }

    /// The progress of a blocked write, given the bytes that the kernel has accepted. The kernel
    /// wakes a writer only in large steps, so its queue is measured too.
    pub(super) fn write_progress(&self, written: u64) -> Option<u64> {
        Some(written << 32 | unacked::bytes(self.socket.as_ref()?.tcp()))
    }

    /// See [`Socket::reset_on_close`].
    pub(super) fn reset_on_close(&self) {
        self.socket.iter().for_each(Socket::reset_on_close);
    }

    /// True if the rest of the request body is long, or of unknown length.
    pub(super) fn has_long_remainder(&self) -> bool {
        !self.decoder.is_done()
            && self.decoder.hint().exact().is_none_or(|left| left > DRAIN_BYTES_MAX)
            && !self.decoder.would_end_with(&self.inbox.bytes)
    }

    /// The final response begins: no interim response may follow.
    pub(super) fn begin_response(&mut self) {
        self.stage = Stage::Responding;
    }

    /// Sends `100 Continue`, once, if the client expects it.
    pub(super) fn begin_body(&mut self) {
        self.body = BodyUse::Read;
        if self.stage == Stage::AwaitsContinue {
            self.queue_interim(StatusCode::CONTINUE, &Fields::default());
            self.wake_driver();
        }
    }

    /// The body has been read to its end, or dropped.
    #[inline]
    pub(super) fn end_body(&self) {
        if self.stage == Stage::Responded {
            self.wake_driver();
        }
    }

    fn queue_interim(&mut self, status: StatusCode, fields: &Fields) {
        if status == StatusCode::CONTINUE && self.stage == Stage::AwaitsContinue {
            self.stage = Stage::Continued;
        }
        let out = self.interim.get_or_insert_default().small();
        out.extend_from_slice(
            format!("HTTP/1.1 {} {}\r\n", status.as_str(), status.canonical_reason().unwrap_or("")).as_bytes(),
        );
        fields.write_lines(Names::NONE, out);
        out.extend_from_slice(b"\r\n");
    }

    /// A driver that is polling needs no wake-up.
    fn wake_driver(&self) {
        if !self.driving
            && let Some(driver) = &self.driver
        {
            driver.wake_by_ref();
        }
    }

    fn poll_watch(&mut self, woken: &mut Option<Waker>, cx: &mut Context<'_>) -> Poll<Seen> {
        loop {
            let is_responding = || matches!(self.stage, Stage::Responding | Stage::Responded);
            if self.broken || (self.inbox.ended && !self.whole && !is_responding()) {
                return Poll::Ready(Seen::Gone);
            }
            if self.inbox.ended {
                return Poll::Ready(Seen::Unclear(DisconnectHint::Ended));
            }
            // The body's reader is applying backpressure. Leave input in the socket, for larger
            // reads later.
            let busy = self.reader.is_none() && self.body == BodyUse::Read && !self.decoder.is_done();
            let is_unpaid = self.reader.is_none() && !busy && !self.inbox.may_read_ahead();
            let ahead =
                if self.inbox.is_held() && self.reader.is_none() { HELD_READ_BYTES } else { READ_AHEAD_BYTES_MAX };
            if busy || is_unpaid || self.inbox.bytes.len() >= ahead {
                return Poll::Ready(Seen::Unclear(DisconnectHint::Backlog { ended: false }));
            }
            if self.poll_fill(cx).is_pending() {
                return Poll::Pending;
            }
            if let Some(reader) = self.reader.take() {
                *woken = Some(reader);
            }
        }
    }

    /// True if the kernel has input, even if epoll has not reported it yet.
    pub(super) fn has_unseen(&self) -> bool {
        self.socket.as_ref().is_some_and(Socket::has_unread)
    }

    /// True if input follows the current request.
    pub(super) fn has_more(&mut self) -> bool {
        if !self.inbox.bytes.is_empty() || self.inbox.ended {
            return !self.inbox.bytes.is_empty();
        }
        let Some(socket) = &self.socket else { return false };
        socket.has_input()
    }

    /// Checks for a reset or FIN without reading.
    pub(super) fn look(&self) -> Option<Seen> {
        let socket = self.socket.as_ref()?;
        let ready = pin!(socket.tcp().ready(Interest::READABLE | Interest::ERROR));
        match ready.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Err(_)) => Some(Seen::Gone),
            Poll::Ready(Ok(ready)) if ready.is_error() => Some(Seen::Gone),
            Poll::Ready(Ok(ready)) if ready.is_read_closed() => {
                Some(Seen::Unclear(DisconnectHint::Backlog { ended: true }))
            }
            _ => None,
        }
    }
}
