//! Streams a fast response from the upstream to the client.

use super::super::buffers;
use super::super::client::Connection;
use super::super::exchange::Sent;
use super::super::inbox::Inbox;
use super::super::limits::{FLAT_BYTES_MAX, SPLICED_BYTES_MIN};
use super::super::link::Link;
use super::chunked::Reframer;
use super::heads;
use super::response::Head;
use super::splice::Piece;
use crate::admission::memory;
use crate::body::Body;
use crate::body::deadline::Deadlines;
use crate::body::meter::{Ended, Meter};
use crate::client::Home;
use crate::net::socket::Socket;
use crate::released::reason::Reason;
use crate::scheduling::wheel::Sleep;
use crate::server::blocked_write::BlockedWrite;
use crate::server::downstream::Busy;
use crate::server::graceful_close::Leave;
use bytes::{Buf, BytesMut};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::AsyncWrite;
use tokio::task::coop::poll_proceed;
use tokio::time::Instant;

/// A response head and the connection that carries its body.
pub struct Source {
    connection: Connection<Body>,
    pub(super) head: Head,
}

impl Source {
    pub(super) fn new(connection: Connection<Body>, head: Head) -> Source {
        Source { connection, head }
    }

    /// When the head arrived.
    pub fn came_at(&self) -> Instant {
        self.head.at
    }

    pub fn status(&self) -> http::StatusCode {
        self.head.status
    }

    /// Whether it is a stream of server-sent events.
    pub fn is_event_stream(&self) -> bool {
        self.head.chunked && self.head.is_event_stream
    }

    /// The upstream's `Keep-Alive` header.
    pub fn kept_for(&self) -> Option<&[u8]> {
        self.head.kept_for.as_deref()
    }
}

/// A response being streamed to the client. Dropping it ends the exchange.
///
/// The meter is its unsized last field, so both share one allocation.
pub struct Relay<M: Meter + ?Sized = dyn Meter> {
    /// `None` once the body has ended or failed, and the meter has been notified.
    upstream: Option<Upstream>,
    /// Body bytes not yet received.
    left: u64,
    head: Head,
    /// Bytes written of `head.out`, which includes a small body.
    written: usize,
    /// Body bytes received but not yet written, in order.
    body: [BytesMut; 2],
    /// Replaces `left` and `body` for a chunked response.
    chunks: Option<Box<Reframer>>,
    /// The client's connection ends after this response.
    closing: bool,
    /// The last write is unfinished. Under TLS its bytes may wait in rustls alone.
    write: BlockedWrite,
    cut: bool,
    /// The deadlines' timer, once the body has ended.
    timer: Option<Box<Sleep>>,
    busy: Option<Busy>,
    meter: M,
}

struct Upstream {
    connection: Connection<Body>,
    home: Home,
    deadlines: Deadlines,
}

impl Upstream {
    fn inbox(&mut self) -> &mut Inbox {
        &mut self.connection.0.inbox
    }
}

impl<M: Meter> Relay<M> {
    /// `home` takes the connection back. `meter` ends when the body's last byte is received, so the
    /// slot is released even if the client is still reading.
    pub fn new(source: Source, home: Home, deadlines: Deadlines, meter: M) -> Relay<M> {
        let Source { connection, head } = source;
        Relay {
            upstream: Some(Upstream { connection, home, deadlines }),
            left: head.length,
            chunks: head.chunked.then(|| Box::new(Reframer::new(head.from_app))),
            closing: false,
            head,
            written: 0,
            body: [BytesMut::new(), BytesMut::new()],
            write: BlockedWrite::default(),
            cut: false,
            timer: None,
            busy: None,
            meter,
        }
    }
}

impl Relay {
    /// Marks the client's connection as busy until the relay is dropped.
    pub(crate) fn keep(&mut self, busy: Busy) {
        self.busy = Some(busy);
    }

    /// See [`Body::end_when`].
    #[doc(hidden)]
    pub fn end_when(&mut self, leave: Leave) {
        if let Some(chunks) = &mut self.chunks {
            chunks.leave = Some(leave);
        }
    }

    /// Takes the timer for reuse by the next request.
    pub(super) fn take_timer(&mut self) -> Option<Box<Sleep>> {
        self.timer.take()
    }

    /// Completes the head and queues any buffered body. The arguments describe the client's
    /// connection.
    pub(super) fn begin(&mut self, keep_alive: bool, idle_seconds: u32) {
        let at = self.head.at;
        self.closing = !keep_alive;
        self.head.finish(keep_alive, idle_seconds);
        if let Some(chunks) = &mut self.chunks {
            chunks.out.flat(&self.head.out);
            heads::give(std::mem::take(&mut self.head.out));
        }
        self.consume_input(at);
    }

    /// Relays until the response is written or fails.
    pub(super) fn poll(&mut self, link: &Link, cx: &mut Context<'_>) -> Poll<Sent> {
        loop {
            let idle = self.is_written() && !self.write.is_blocked();
            let splices = self.left >= SPLICED_BYTES_MIN
                && memory::transfer_limit().is_none()
                && matches!(link.state().socket, Some(Socket::Plain(_)))
                && self.upstream.as_ref().is_none_or(|upstream| upstream.connection.0.socket.is_plaintext());
            if splices && idle {
                match self.poll_splice(link, cx) {
                    Poll::Ready(true) => continue,
                    Poll::Ready(false) => {}
                    Poll::Pending => return self.poll_deadlines(cx),
                }
            }
            if idle || (!splices && self.may_gather()) {
                match self.poll_read(cx) {
                    Poll::Ready(Some(Ok(()))) => continue,
                    // Bytes received before an error are still delivered.
                    Poll::Ready(Some(Err(how))) => self.fail(how),
                    Poll::Pending if self.chunks.as_mut().is_some_and(|chunks| chunks.end_if_leaving(cx)) => {
                        self.head.keep_alive = false;
                        self.complete(Instant::now());
                    }
                    Poll::Pending if idle => return self.poll_deadlines(cx),
                    Poll::Ready(None) | Poll::Pending => {}
                }
            }
            let written = self.poll_write(link, cx);
            if written.is_ready() {
                self.write.clear();
            }
            match written {
                Poll::Ready(Ok(())) if self.cut => return Poll::Ready(Sent::Cut),
                Poll::Ready(Ok(())) if self.upstream.is_none() => return Poll::Ready(Sent::Whole),
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(_)) => return Poll::Ready(Sent::ClientGone),
                Poll::Pending => return self.poll_blocked(link, cx),
            }
        }
    }

    /// Ready at the send timeout or one of the request's timeouts.
    #[cold]
    fn poll_blocked(&mut self, link: &Link, cx: &mut Context<'_>) -> Poll<Sent> {
        let expired = self.upstream.as_mut().map(|upstream| upstream.deadlines.poll_expired_while_blocked(cx));
        if let Some(Poll::Ready(reason)) = expired {
            self.fail(Ended::Limit(Reason::from_timeout(reason)));
        } else {
            let unsent =
                self.chunks.as_ref().map_or(self.body[0].len() + self.body[1].len(), |chunks| chunks.out.len());
            let client = self.busy.as_ref().map(|busy| &*busy.0);
            ready!(self.write.poll_stalled(client, &mut || link.state().write_progress(unsent as u64), cx));
            self.meter.stalled();
        }
        link.state().reset_on_close();
        Poll::Ready(Sent::Cut)
    }

    /// After a read that filled its buffer, a second read saves a write.
    fn may_gather(&mut self) -> bool {
        self.chunks.is_none()
            && self.body[1].is_empty()
            && self.upstream.as_mut().is_some_and(|upstream| upstream.inbox().was_filled())
            && memory::transfer_limit().is_none()
    }

    /// `None` after the end of the body.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<(), Ended>>> {
        let Some(upstream) = &mut self.upstream else { return Poll::Ready(None) };
        let wire = &mut *upstream.connection.0;
        match ready!(wire.inbox.poll_fill(&mut wire.socket, cx)) {
            Ok(1..) => self.consume_input(Instant::now()),
            Ok(0) | Err(_) => {
                let timeout = upstream.deadlines.expired_at_sidecar().map(Reason::from_timeout);
                return Poll::Ready(Some(Err(timeout.map_or(Ended::Broken, Ended::Limit))));
            }
        }
        Poll::Ready(Some(Ok(())))
    }

    /// Splices available bytes. All earlier output must have been written. Returns false if nothing
    /// moved; a normal read then finds the cause.
    fn poll_splice(&mut self, link: &Link, cx: &mut Context<'_>) -> Poll<bool> {
        let turn = ready!(poll_proceed(cx));
        let app = self.upstream.as_ref().map(|upstream| &upstream.connection.0.socket).filter(|app| app.has_input());
        let Some(piece) = app.and_then(|app| Piece::take(app.tcp(), self.left)) else { return Poll::Ready(false) };
        turn.made_progress();
        // Release the slot first, so that the client's next request finds it free.
        self.received(piece.bytes(), Instant::now());
        let rest = link.state().socket.as_ref().and_then(|client| piece.give(client.tcp()).ok());
        match rest {
            Some(rest) => self.body = rest,
            None => self.fail(Ended::Broken),
        }
        Poll::Ready(true)
    }

    /// Moves received bytes to the output.
    fn consume_input(&mut self, at: Instant) {
        let Some(upstream) = &mut self.upstream else { return };
        let bytes = &mut upstream.connection.0.inbox.bytes;
        if let Some(chunks) = &mut self.chunks {
            match chunks.feed(bytes, &mut self.meter) {
                Ok(_) if chunks.is_done() => {
                    self.head.keep_alive &= bytes.is_empty();
                    self.complete(at);
                }
                Ok(true) => upstream.deadlines.answered_at(at),
                Ok(false) => {}
                Err(_) => self.fail(Ended::Broken),
            }
            return;
        }
        if bytes.len() as u64 > self.left {
            // Bytes beyond the body make the connection unsafe to reuse.
            self.head.keep_alive = false;
            bytes.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));
        }
        let count = bytes.len();
        let first = self.body[0].is_empty() && self.body[1].is_empty();
        if first && self.written == 0 && bytes.len() <= FLAT_BYTES_MAX {
            self.head.out.extend_from_slice(bytes);
            bytes.clear();
        } else {
            self.body[usize::from(!first)] = std::mem::take(bytes);
        }
        self.received(count, at);
    }

    /// Accounts for received bytes of a body with a known length.
    fn received(&mut self, bytes: usize, at: Instant) {
        self.left -= bytes as u64;
        if let (Some(upstream), 1..) = (&mut self.upstream, bytes) {
            self.meter.passed(bytes);
            upstream.deadlines.answered_at(at);
        }
        if self.left == 0 {
            self.complete(at);
        }
    }

    /// Releases the upstream connection and the slot after the body's last byte.
    fn complete(&mut self, at: Instant) {
        if let Some(Upstream { connection, home, deadlines }) = self.upstream.take() {
            self.timer = Some(deadlines.into_timer());
            if self.head.keep_alive && !connection.0.inbox.ended && connection.0.is_sent() {
                home.put_back(connection.rest(), at);
            }
            self.meter.ended(Ended::Whole, at);
        }
    }

    /// Abandons the body, releasing the slot and closing the upstream connection.
    fn fail(&mut self, how: Ended) {
        tracing::debug!(?how, "a response was truncated");
        self.cut = true;
        if self.upstream.take().is_some() {
            self.meter.ended(how, Instant::now());
        }
    }

    fn poll_deadlines(&mut self, cx: &mut Context<'_>) -> Poll<Sent> {
        let Some(upstream) = &mut self.upstream else { return Poll::Pending };
        let reason = ready!(upstream.deadlines.poll_expired(cx));
        self.fail(Ended::Limit(Reason::from_timeout(reason)));
        Poll::Ready(Sent::Cut)
    }

    fn is_written(&self) -> bool {
        match &self.chunks {
            Some(chunks) => chunks.out.is_empty(),
            None => self.written == self.head.out.len() && self.body.iter().all(BytesMut::is_empty),
        }
    }

    fn poll_write(&mut self, link: &Link, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = link.state();
        state.begin_response();
        if let Some(chunks) = &mut self.chunks {
            return state.poll_flush_all(&mut chunks.out, cx);
        }
        ready!(state.poll_flush_interim(cx))?;
        let Some(socket) = &mut state.socket else { return Poll::Ready(Err(io::ErrorKind::NotConnected.into())) };
        while !self.is_written() {
            let socket = Pin::new(&mut *socket);
            let pieces = [&self.head.out[self.written..], &self.body[0], &self.body[1]];
            let written = match pieces {
                [last, [], []] if self.closing && self.left == 0 => socket.poll_write_last(cx, last),
                [one, [], []] | [[], one, []] => socket.poll_write(cx, one),
                _ => socket.poll_write_vectored(cx, &pieces.map(IoSlice::new)),
            };
            match ready!(written)? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.advance(count),
            }
        }
        Pin::new(socket).poll_flush(cx)
    }

    fn advance(&mut self, mut count: usize) {
        let of_head = count.min(self.head.out.len() - self.written);
        self.written += of_head;
        count -= of_head;
        for piece in &mut self.body {
            let taken = count.min(piece.len());
            piece.advance(taken);
            count -= taken;
            if taken > 0 && piece.is_empty() {
                buffers::give(std::mem::take(piece));
            }
        }
    }
}

impl<M: Meter + ?Sized> Drop for Relay<M> {
    fn drop(&mut self) {
        heads::give(std::mem::take(&mut self.head.out));
        self.body.iter_mut().for_each(|piece| buffers::give(std::mem::take(piece)));
        if self.upstream.is_some() {
            self.meter.ended(Ended::Left, Instant::now());
        }
    }
}
