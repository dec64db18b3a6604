//! An upstream connection. The sender's task drives it, so it needs no task or channel.

use super::feed::{Fed, Feed};
use super::inbox::Inbox;
use super::limits::ANSWER_HEAD_BYTES_MAX;
use super::lines::Scan;
use super::outgoing::{Break, Hold, SendError, Unsent, framing, write_head};
use super::received::Received;
use super::reply::{self, Responded};
use super::start::Start;
use crate::admission::memory::Blocked;
use crate::message::request::RequestHead;
use crate::message::response::{Reply, ResponseHead};
use crate::net::outbox::Outbox;
use crate::net::socket::Socket;
use crate::net::unread;
use crate::protocol::cause::Cause;
use crate::protocol::http2;
use bytes::Bytes;
use http::{Method, StatusCode};
use http_body::Body;
use rustix::net::RecvFlags;
use std::fmt::Display;
use std::io;
use std::task::{Context, Poll, Waker};
use tokio::net::TcpStream;

/// A connection that carries one exchange at a time.
pub struct Connection<B>(pub(super) Box<Wire<B>>);

/// The fields that every exchange touches come first, for cache locality.
#[repr(C)]
pub(super) struct Wire<B> {
    pub(super) socket: Socket,
    pub(super) inbox: Inbox,
    pub(super) out: Outbox,
    writing: Writing,
    /// Responses are read as by Knative.
    pub(super) is_strict: bool,
    /// Set while the upstream does not take the request body.
    blocked: Option<Blocked>,
    /// A request's body, until it has been sent.
    pub(super) feed: Option<Feed<B>>,
    pub(super) hold: Hold,
}

/// Whether a request can be written whole. If not, a response may still be readable.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writing {
    Open,
    /// The upstream has responded while the body waited for `100 Continue`.
    Withheld,
    /// With the first error of a write. That consumes the socket's error, which a read then does not report.
    Failed(io::ErrorKind),
}

/// A request whose response head is awaited.
pub struct Call<B> {
    progress: Progress<B>,
    scan: Scan,
    method: Method,
    /// The largest head of a response, in bytes.
    pub(crate) head_bytes_max: usize,
}

enum Progress<B> {
    /// No byte has been written, so the whole request can be recovered.
    Starting(Start),
    /// It cannot begin.
    Failed(Box<SendError<B>>),
    Started,
}

impl<B> Call<B> {
    /// For a request that has been sent.
    pub(crate) fn sent(method: Method) -> Call<B> {
        Call::of(Progress::Started, method)
    }

    #[inline]
    fn of(progress: Progress<B>, method: Method) -> Call<B> {
        Call { progress, scan: Scan::default(), method, head_bytes_max: ANSWER_HEAD_BYTES_MAX }
    }
}

impl<B> Connection<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    /// Wraps a new socket, which should have `TCP_NODELAY` set.
    pub fn new(socket: TcpStream) -> Connection<B> {
        Connection::over(Socket::Plain(socket))
    }

    pub(crate) fn over(socket: Socket) -> Connection<B> {
        let inbox = Inbox::default();
        let out = Outbox::default();
        let blocked = None;
        let feed = None;
        let hold = Hold::No;
        Connection(Box::new(Wire { socket, inbox, out, writing: Writing::Open, is_strict: false, blocked, feed, hold }))
    }

    /// Moves an idle connection to the current runtime. One under TLS is closed instead.
    pub(crate) fn moved_here(self) -> Option<Connection<B>> {
        let Socket::Plain(socket) = self.0.socket else { return None };
        socket.into_std().and_then(TcpStream::from_std).ok().map(Connection::new)
    }

    pub(crate) fn set_strict(&mut self, is_strict: bool) {
        self.0.is_strict = is_strict;
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        self.0.socket.tcp()
    }

    /// True if the upstream has closed this idle connection or sent unsolicited data. Makes no
    /// system call unless the socket is readable.
    pub fn is_stale(&self) -> bool {
        let socket = self.0.socket.tcp();
        if !self.0.socket.has_input() {
            return false;
        }
        // Readiness may be left over from a read that exactly filled its buffer.
        !matches!(socket.try_read(&mut [0]), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Registers `waker` for when this idle connection becomes stale. False if it already is.
    pub fn watch(&self, waker: &Waker) -> bool {
        let mut cx = Context::from_waker(waker);
        // The first check may only clear leftover readiness.
        self.0.socket.tcp().poll_read_ready(&mut cx).is_pending()
            || (!self.is_stale() && self.0.socket.tcp().poll_read_ready(&mut cx).is_pending())
    }

    /// Queues a request. The connection must have been found not to be stale. `hold` applies to a request with
    /// `Expect: 100-continue`.
    #[inline(always)]
    pub(crate) fn begin(&mut self, head: &RequestHead, body: Unsent<B>, hold: Hold) -> Call<B> {
        let progress = match self.0.start(head, body, hold) {
            Ok(start) => Progress::Starting(start),
            Err(error) => Progress::Failed(Box::new(broken(error, Break::RequestBody))),
        };
        Call::of(progress, head.method.clone())
    }

    /// Begins a call on a connection that may be stale.
    pub fn begin_if_open(&mut self, head: &RequestHead, body: Unsent<B>, hold: Hold) -> Call<B> {
        // On a new TLS connection, waiting input is a session ticket.
        if !self.0.socket.is_plaintext() || self.has_http2_greeting() || !self.is_stale() {
            return self.begin(head, body, hold);
        }
        self.0.hold = hold;
        let error = SendError::NotSent { unsent: Box::new(body), cause: "the connection is closed".into() };
        Call::of(Progress::Failed(Box::new(error)), head.method.clone())
    }

    /// True if the server's SETTINGS have overtaken the request. The call then reports the version, and not a close.
    fn has_http2_greeting(&self) -> bool {
        let mut start = [0; http2::FRAME_HEAD_BYTES];
        self.0.socket.has_input()
            && rustix::net::recv(self.socket(), &mut start, RecvFlags::PEEK)
                .is_ok_and(|(count, _)| http2::begins_with_settings(&start[..count]))
    }

    /// Sends the request, and waits for the head of the final response. `on_interim` gets the others, in order.
    pub fn poll_response(
        &mut self,
        call: &mut Call<B>,
        on_interim: &mut dyn FnMut(ResponseHead),
        cx: &mut Context<'_>,
    ) -> Poll<Result<Responded, SendError<B>>> {
        let wire = &mut *self.0;
        let is_started = match &mut call.progress {
            Progress::Starting(start) => start.poll(wire, cx)?.is_ready(),
            Progress::Failed(_) | Progress::Started => true,
        };
        if is_started {
            if let Progress::Failed(error) = std::mem::replace(&mut call.progress, Progress::Started) {
                return Poll::Ready(Err(*error));
            }
            wire.pump(cx).map_err(|error| broken(error, Break::RequestBody))?;
        }
        call.poll_head(wire, on_interim, cx)
    }

    /// The response, whose body owns the connection and keeps sending the rest of the request body.
    #[inline]
    pub fn into_reply(mut self, Responded { mut head, decoder, keep_alive, upgrade }: Responded) -> Reply<Received<B>> {
        head.is_last = !keep_alive;
        if !matches!(self.0.hold, Hold::No) {
            self.0.feed = None;
            self.0.writing = Writing::Withheld;
        }
        Reply { head, body: Received::new(self, decoder, keep_alive, upgrade) }
    }

    /// After a failed call: how long the body must still wait, for a retry.
    pub fn take_hold(&mut self) -> Hold {
        std::mem::take(&mut self.0.hold)
    }

    /// After a close without a response: true on proof that the upstream did not read the request. Under TLS the
    /// request's length on the wire is unknown, so there is none.
    pub(crate) async fn proves_unread(self) -> bool {
        let Wire { socket, inbox, out, writing, .. } = *self.0;
        let write_error = if let Writing::Failed(error) = writing { Some(error) } else { None };
        inbox.ended && socket.is_plaintext() && unread::is_proven(socket.tcp(), out.sent, write_error).await
    }

    /// Ends our side of the connection, and sends no more of the body. Fails under TLS.
    pub(crate) fn half_close(&mut self) -> bool {
        self.0.feed = None;
        let Socket::Plain(socket) = &self.0.socket else { return false };
        rustix::net::shutdown(socket, rustix::net::Shutdown::Write).is_ok()
    }

    /// True once all of the request has been written.
    pub(crate) fn is_sent(&self) -> bool {
        self.0.is_sent()
    }

    /// Releases the buffers before the connection goes idle.
    pub(super) fn rest(mut self) -> Connection<B> {
        self.0.inbox.rest_after_response();
        self.0.out.clear();
        self
    }
}

impl<B> Wire<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    #[inline]
    fn start(&mut self, head: &RequestHead, body: Unsent<B>, hold: Hold) -> Result<Start, String> {
        let mut encoder = framing(head, &body);
        self.hold = hold.for_request(head);
        self.out.sent = 0;
        write_head(head, encoder, self.out.small());
        if let Some(begun) = &body.begun {
            encoder.data(begun.clone(), &mut self.out).map_err(|error| error.to_string())?;
        }
        self.feed = Some(Feed::new(body.rest, encoder, &mut self.out)?);
        Ok(Start::new(body.begun))
    }

    /// Writes as much of the request as is available. Only the request body can cause an error.
    #[inline]
    pub(super) fn pump(&mut self, cx: &mut Context<'_>) -> Result<(), String> {
        if self.feed.is_none() { Ok(()) } else { self.pump_body(cx) }
    }

    fn pump_body(&mut self, cx: &mut Context<'_>) -> Result<(), String> {
        loop {
            let held = self.hold.is_held(cx);
            let fed = match self.feed.as_mut() {
                Some(feed) if !held || feed.is_whole() => feed.poll(&mut self.out, cx, |_| {})?,
                Some(_) => Fed::Waiting,
                None => Fed::Whole,
            };
            let flushed = self.out.poll_flush(&mut self.socket, cx);
            Blocked::set(&mut self.blocked, flushed.is_pending());
            match (flushed, fed) {
                (Poll::Ready(Err(error)), _) => {
                    // The upstream may have responded before closing.
                    self.note_write_error(&error);
                    self.feed = None;
                    self.out.clear();
                    return Ok(());
                }
                (Poll::Ready(Ok(())), Fed::Whole) => {
                    self.feed = None;
                    return Ok(());
                }
                (Poll::Ready(Ok(())), Fed::Full) => {}
                _ => return Ok(()),
            }
        }
    }

    pub(super) fn note_write_error(&mut self, error: &io::Error) {
        if self.writing == Writing::Open {
            self.writing = Writing::Failed(error.kind());
        }
    }

    /// True once all of the request has been written.
    pub(super) fn is_sent(&self) -> bool {
        self.feed.is_none() && self.out.is_empty() && self.writing == Writing::Open
    }
}

impl<B> Call<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    #[inline]
    fn poll_head(
        &mut self,
        wire: &mut Wire<B>,
        on_interim: &mut dyn FnMut(ResponseHead),
        cx: &mut Context<'_>,
    ) -> Poll<Result<Responded, SendError<B>>> {
        loop {
            let input = &mut wire.inbox.bytes;
            let parsed = match input.is_empty() {
                true => Ok(None),
                false => reply::head(input, &mut self.scan, &self.method, self.head_bytes_max, wire.is_strict),
            };
            match parsed {
                // Possibly the start of a frame header: read on.
                Err(_) if wire.inbox.bytes.starts_with(&[0]) && wire.inbox.bytes.len() < http2::FRAME_HEAD_BYTES => {}
                Err(_) if http2::begins_with_settings(&wire.inbox.bytes) => {
                    return Poll::Ready(Err(broken("the server speaks HTTP/2", Break::Version)));
                }
                Err(cause) => return Poll::Ready(Err(broken(cause, Break::Answer))),
                Ok(Some(interim)) if interim.is_interim() => {
                    if interim.head.status() == StatusCode::CONTINUE && !matches!(wire.hold, Hold::No) {
                        wire.hold = Hold::No;
                        wire.pump(cx).map_err(|error| broken(error, Break::RequestBody))?;
                    }
                    on_interim(interim.head);
                    continue;
                }
                Ok(Some(head)) => return Poll::Ready(Ok(head)),
                Ok(None) => {}
            }
            let cause = match std::task::ready!(wire.inbox.poll_fill(&mut wire.socket, cx)) {
                Ok(0) if wire.inbox.bytes.is_empty() => Cause::from("EOF"),
                Ok(0) => Cause::from("unexpected EOF"),
                Ok(_) => continue,
                Err(error) => Cause::from(error.to_string()),
            };
            // A request whose response has begun was served, however the connection ends, so it is not retried.
            let at = if wire.inbox.bytes.is_empty() { Break::BeforeAnswer } else { Break::Answer };
            return Poll::Ready(Err(broken(cause, at)));
        }
    }
}

fn broken<B>(cause: impl Into<Cause>, at: Break) -> SendError<B> {
    SendError::Broken { cause: cause.into(), at }
}
