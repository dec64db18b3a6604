//! An upstream connection. The sender's task drives it, so it needs no task or channel.

use super::feed::{Fed, Feed};
use super::inbox::Inbox;
use super::limits::{ANSWER_HEAD_BYTES_MAX, INTERIM_MAX};
use super::lines::Scan;
use super::outbox::Outbox;
use super::outgoing::{Break, Hold, Options, Outgoing, SendError, framing, write_head};
use super::received::Received;
use super::reply::{self, Head};
use super::response::with_scratch;
use super::start::{Start, Started};
use crate::admission::memory::Blocked;
use crate::net::socket::Socket;
use crate::net::unread;
use crate::protocol::cause::Cause;
use crate::protocol::http2;
use bytes::Bytes;
use http::{Method, Response, StatusCode, Version};
use http_body::Body;
use std::fmt::Display;
use std::future::poll_fn;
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
    /// A write failed, but a response may still be readable.
    write_failed: bool,
    /// Responses are read as by Knative.
    is_strict: bool,
    /// The first error of a write. It consumes the socket's error, which a read then does not report.
    write_error: Option<io::ErrorKind>,
    /// Set while the upstream does not take the request body.
    blocked: Option<Blocked>,
    /// A request's body, until it has been sent.
    pub(super) feed: Option<Feed<B>>,
    pub(super) hold: Hold,
}

/// A request that got no response. Its connection may still prove that the upstream did not read it.
pub struct Failed<B> {
    pub error: SendError<B>,
    pub(crate) connection: Connection<B>,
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
        Connection(Box::new(Wire {
            socket,
            inbox,
            out,
            write_failed: false,
            is_strict: false,
            write_error: None,
            blocked,
            feed,
            hold,
        }))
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

    /// Sends a request and waits for the response head. The response body owns the connection, and keeps sending the
    /// rest of the request body. Dropping the future leaves the connection in `place`.
    #[doc(hidden)]
    pub async fn send_general(
        mut self,
        outgoing: Outgoing<B>,
        mut options: Options<'_>,
        place: &mut Option<Connection<B>>,
    ) -> Result<Response<Received<B>>, Failed<B>> {
        // On a new TLS connection, waiting input is a session ticket.
        if self.0.socket.is_plaintext() && self.is_stale() {
            return Err(Failed { error: not_sent(outgoing, "the connection is closed"), connection: self });
        }
        let method = outgoing.parts.method.clone();
        let hold = options.hold_body.take();
        let mut no_hold = Hold::No;
        let hold = hold.unwrap_or(&mut no_hold);
        let mut start = match self.0.start(outgoing, std::mem::take(hold)) {
            Ok(start) => Some(start),
            Err(error) => return Err(Failed { error, connection: self }),
        };
        let mut reader = HeadReader { scan: Scan::default(), method, interims: 0 };
        let mut sent = None;
        let wire = self.leave_in(place);
        let head = poll_fn(|cx| {
            match start.as_mut().map(|start| start.poll(wire, cx)) {
                Some(Started::Sent) => sent = start.take(),
                Some(Started::Waits) | None => {}
                Some(Started::BodyFailed(error)) => return Poll::Ready(Err(broken(error, Break::RequestBody))),
                Some(Started::Failed(error)) => {
                    let failed = start.take().map(|start| start.failed(wire, error));
                    return Poll::Ready(Err(failed.unwrap_or_else(|| broken("EOF", Break::BeforeAnswer))));
                }
            }
            if start.is_none() {
                wire.pump(cx).map_err(|error| broken(error, Break::RequestBody))?;
            }
            reader.poll(wire, &mut options, cx)
        })
        .await;
        self = Connection::take_from(place);
        let error = match head {
            Ok(head) => {
                let of_request = sent.map(|sent| sent.into_parts().extensions);
                return Ok(self.respond(head, of_request));
            }
            Err(SendError::Broken { cause, at, head: None }) => {
                SendError::Broken { cause, at, head: sent.or(start).map(|start| Box::new(start.into_parts())) }
            }
            Err(error) => error,
        };
        *hold = std::mem::take(&mut self.0.hold);
        Err(Failed { error, connection: self })
    }

    /// After a close without a response: true on proof that the upstream did not read the request. Under TLS the
    /// request's length on the wire is unknown, so there is none.
    pub(crate) async fn proves_unread(self) -> bool {
        let Wire { socket, inbox, out, write_error, .. } = *self.0;
        inbox.ended && socket.is_plaintext() && unread::is_proven(socket.tcp(), out.written, write_error).await
    }

    /// Waits for the head of the response to a fast request that has been sent. Dropping the future leaves the
    /// connection in `place`.
    pub(crate) async fn read_response(
        self,
        method: Method,
        mut options: Options<'_>,
        place: &mut Option<Connection<B>>,
    ) -> Result<Response<Received<B>>, SendError<B>> {
        let mut reader = HeadReader { scan: Scan::default(), method, interims: 0 };
        let wire = self.leave_in(place);
        let head = poll_fn(|cx| {
            wire.pump(cx).map_err(|error| broken(error, Break::RequestBody))?;
            reader.poll(wire, &mut options, cx)
        });
        let head = head.await;
        let connection = Connection::take_from(place);
        Ok(connection.respond(head?, None))
    }

    #[inline]
    pub(super) fn leave_in(self, place: &mut Option<Connection<B>>) -> &mut Wire<B> {
        &mut place.insert(self).0
    }

    /// Ends [`Connection::leave_in`].
    #[inline]
    pub(super) fn take_from(place: &mut Option<Connection<B>>) -> Connection<B> {
        place.take().unwrap_or_else(|| unreachable!("the place has been borrowed since it was filled"))
    }

    /// Ends our side of the connection. `None` if the response has begun, or under TLS.
    pub(crate) fn half_close(self) -> Option<TcpStream> {
        let Wire { socket: Socket::Plain(socket), inbox, .. } = *self.0 else { return None };
        (inbox.bytes.is_empty() && rustix::net::shutdown(&socket, rustix::net::Shutdown::Write).is_ok())
            .then_some(socket)
    }

    fn respond(mut self, head: Head, spare: Option<http::Extensions>) -> Response<Received<B>> {
        if !matches!(self.0.hold, Hold::No) {
            // The upstream responded without a `100 Continue`.
            self.0.feed = None;
            self.0.write_failed = true;
        }
        let mut response = Response::new(Received::new(self, head.decoder, head.keep_alive, head.upgrade));
        *response.status_mut() = head.status;
        *response.version_mut() = Version::HTTP_11;
        *response.headers_mut() = head.fields;
        if let Some(raw) = head.raw {
            *response.extensions_mut() = raw.into_extensions(spare.unwrap_or_default());
        }
        response
    }

    /// Releases the buffers before the connection goes idle.
    pub(super) fn rest(mut self) -> Connection<B> {
        self.0.inbox.rest();
        self.0.out.release();
        self.0.feed = None;
        self
    }
}

impl<B> Wire<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    fn start(&mut self, outgoing: Outgoing<B>, hold: Hold) -> Result<Start, SendError<B>> {
        let Outgoing { parts, begun, body } = outgoing;
        let encoder = framing(&parts, begun.as_ref(), &body);
        self.hold = hold.for_request(&parts.headers);
        self.out.written = 0;
        self.write_failed = false;
        with_scratch(|head| {
            write_head(&parts, encoder, head);
            self.out.flat(head);
        });
        let mut encoder = encoder;
        let counted = begun.clone().map_or(Ok(()), |first| encoder.data(first, &mut self.out));
        let feed = counted.map_err(|error| error.to_string()).and_then(|()| Feed::new(body, encoder, &mut self.out));
        self.feed = Some(feed.map_err(|error| broken(error, Break::RequestBody))?);
        Ok(Start::new(parts, begun))
    }

    /// Writes as much of the request as is available. Only the request body can cause an error.
    pub(super) fn pump(&mut self, cx: &mut Context<'_>) -> Result<(), String> {
        if self.write_failed {
            return Ok(());
        }
        loop {
            let held = self.hold.is_held(cx);
            let fed = match self.feed.as_mut() {
                Some(feed) if !held || feed.is_whole() => feed.poll(&mut self.out, cx)?,
                Some(_) => Fed::Waiting,
                None => Fed::Whole,
            };
            let flushed = self.out.poll_flush(&mut self.socket, cx);
            Blocked::set(&mut self.blocked, flushed.is_pending());
            match (flushed, fed) {
                (Poll::Ready(Err(error)), _) => {
                    // The upstream may have responded before closing.
                    self.write_failed = true;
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
        self.write_error.get_or_insert(error.kind());
    }

    /// True once all of the request has been written.
    pub(super) fn is_sent(&self) -> bool {
        self.feed.is_none() && self.out.is_empty() && !self.write_failed
    }

    /// Queues the unwritten rest of a fast request for the general path.
    pub(super) fn take_over(&mut self, pieces: [&[u8]; 3], write_failed: bool) {
        self.out.written = 0;
        self.write_failed = write_failed;
        if !write_failed {
            pieces.into_iter().for_each(|piece| self.out.data(Bytes::copy_from_slice(piece)));
        }
    }
}

/// The state of reading a response head.
struct HeadReader {
    scan: Scan,
    method: Method,
    interims: usize,
}

impl HeadReader {
    fn poll<B>(
        &mut self,
        wire: &mut Wire<B>,
        options: &mut Options<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Head, SendError<B>>>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: Display,
    {
        let most = options.head_bytes_max.unwrap_or(ANSWER_HEAD_BYTES_MAX);
        loop {
            match reply::head(&mut wire.inbox.bytes, &mut self.scan, &self.method, most, wire.is_strict) {
                // Possibly the start of a frame header: read on.
                Err(_) if wire.inbox.bytes.starts_with(&[0]) && wire.inbox.bytes.len() < http2::FRAME_HEAD_BYTES => {}
                Err(_) if http2::begins_with_settings(&wire.inbox.bytes) => {
                    return Poll::Ready(Err(broken("the server speaks HTTP/2", Break::Version)));
                }
                Err(cause) => return Poll::Ready(Err(broken(cause, Break::Answer))),
                Ok(Some(head)) if head.is_interim() => {
                    self.interims += 1;
                    if self.interims > INTERIM_MAX {
                        return Poll::Ready(Err(broken("too many 1xx responses", Break::Answer)));
                    }
                    if head.status == StatusCode::CONTINUE && !matches!(wire.hold, Hold::No) {
                        wire.hold = Hold::No;
                        wire.pump(cx).map_err(|error| broken(error, Break::RequestBody))?;
                    }
                    if let Some(on_interim) = &mut options.on_interim {
                        on_interim(head.status, head.fields);
                    }
                    continue;
                }
                Ok(Some(head)) => return Poll::Ready(Ok(head)),
                Ok(None) => {}
            }
            match std::task::ready!(wire.inbox.poll_fill(&mut wire.socket, cx)) {
                Ok(0) if wire.inbox.bytes.is_empty() => return Poll::Ready(Err(broken("EOF", Break::BeforeAnswer))),
                Ok(0) => return Poll::Ready(Err(broken("unexpected EOF", Break::Answer))),
                Ok(_) => {}
                Err(error) => return Poll::Ready(Err(broken(error.to_string(), Break::BeforeAnswer))),
            }
        }
    }
}

fn not_sent<B>(unsent: Outgoing<B>, cause: &'static str) -> SendError<B> {
    SendError::NotSent { unsent: Box::new(unsent), cause: cause.into() }
}

fn broken<B>(cause: impl Into<Cause>, at: Break) -> SendError<B> {
    SendError::Broken { cause: cause.into(), at, head: None }
}
