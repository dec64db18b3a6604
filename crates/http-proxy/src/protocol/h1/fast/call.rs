//! Sends a fast request on a pooled connection and reads the response head.

use super::super::client::{Connection, Wire};
use super::relay::Source;
use super::request::FastRequest;
use super::response::{self, Head, Parsed};
use crate::body::Body;
use bytes::Buf;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::AsyncWrite;

/// The outcome of sending a fast request.
pub enum Called {
    /// The response qualifies for the fast path. Its body is still unread.
    Answered(Source),
    /// The response needs the general parser.
    Whole(Connection<Body>),
    /// The upstream did not read the request, so it is safe to retry.
    NotSent,
    /// The connection failed after the request may have been read.
    Broken(String),
}

impl Connection<Body> {
    /// Sends a fast request on a connection that is not stale, and waits for the head of its response. Dropping the
    /// future leaves the connection in `place`.
    pub(crate) async fn send_fast(mut self, request: &mut FastRequest, place: &mut Option<Connection<Body>>) -> Called {
        let mut calling = Calling { left: request.bytes(), request, written: 0, write_failed: false };
        let wire = self.leave_in(place);
        let outcome = poll_fn(|cx| calling.poll(wire, cx)).await;
        self = Connection::take_from(place);
        match outcome {
            Outcome::Fast(head) => Called::Answered(Source::new(
                self,
                Head { from_app: calling.request.rewritten.common.is_none(), ..head },
            )),
            Outcome::Other => {
                self.0.take_over(calling.pieces(), calling.write_failed);
                Called::Whole(self)
            }
            Outcome::NotSent => Called::NotSent,
            Outcome::Broken(error) => {
                self.0.out.written = calling.written as u64;
                if Box::pin(self.proves_unread()).await { Called::NotSent } else { Called::Broken(error) }
            }
        }
    }
}

enum Outcome {
    Fast(Head),
    Other,
    NotSent,
    Broken(String),
}

struct Calling<'p> {
    request: &'p mut FastRequest,
    /// Request bytes not yet written.
    left: usize,
    written: usize,
    /// A write failed, but a response may still be readable.
    write_failed: bool,
}

impl Calling<'_> {
    fn poll(&mut self, wire: &mut Wire<Body>, cx: &mut Context<'_>) -> Poll<Outcome> {
        if !self.write_failed
            && let Poll::Ready(Err(error)) = self.poll_write(wire, cx)
        {
            if self.written == 0 {
                return Poll::Ready(Outcome::NotSent);
            }
            self.write_failed = true;
            wire.note_write_error(&error);
        }
        loop {
            match ready!(wire.inbox.poll_fill(&mut wire.socket, cx)) {
                Ok(1..) => {}
                Ok(0) if wire.inbox.bytes.is_empty() => return Poll::Ready(Outcome::Broken("EOF".to_owned())),
                Ok(0) => return Poll::Ready(Outcome::Other),
                Err(error) => return Poll::Ready(Outcome::Broken(error.to_string())),
            }
            match response::read(&wire.inbox.bytes) {
                Parsed::Incomplete if !wire.inbox.was_filled() => {}
                Parsed::Fast(head) if self.left == 0 => {
                    wire.inbox.bytes.advance(head.bytes);
                    return Poll::Ready(Outcome::Fast(head));
                }
                _ => return Poll::Ready(Outcome::Other),
            }
        }
    }

    /// The unwritten part of the request.
    fn pieces(&self) -> [&[u8]; 3] {
        if self.written == 0 {
            return self.request.pieces();
        }
        if self.left == 0 {
            return [&[]; 3];
        }
        let mut passed = self.written;
        self.request.pieces().map(|piece| {
            let skipped = passed.min(piece.len());
            passed -= skipped;
            &piece[skipped..]
        })
    }

    fn poll_write(&mut self, wire: &mut Wire<Body>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.left > 0 {
            let socket = Pin::new(&mut wire.socket);
            let count = ready!(match self.pieces() {
                [head, [], []] => socket.poll_write(cx, head),
                pieces => socket.poll_write_vectored(cx, &pieces.map(IoSlice::new)),
            })?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.written += count;
            self.left -= count;
        }
        Pin::new(&mut wire.socket).poll_flush(cx)
    }
}
