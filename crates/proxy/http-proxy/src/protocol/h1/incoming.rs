//! A request body, with access to 1xx responses and upgrades.

use super::buffers;
use super::chunk::{LineEnds, Piece};
use super::decode::Decoder;
use super::error::BodyError;
use super::link::{BodyUse, Link, Stage};
use super::malformed::Malformed;
use super::upgrade::OnUpgrade;
use crate::message::fields::Fields;
use crate::message::trailers;
use crate::protocol::http2;
use bytes::{Buf, Bytes};
use http::{HeaderMap, StatusCode};
use http_body::{Body, Frame, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A request body, read from the socket as it is polled. The first poll sends `100 Continue` if the
/// client expects it.
pub struct Incoming {
    link: Arc<Link>,
    turn: u64,
    upgrade: bool,
    hint: SizeHint,
    ended: bool,
    /// Every later poll fails too, so that the body cannot be taken for complete.
    failed: bool,
}

impl Incoming {
    pub(super) fn new(link: Arc<Link>, turn: u64, hint: SizeHint, upgrade: bool) -> Incoming {
        let ended = hint.exact() == Some(0);
        Incoming { link, turn, upgrade, hint, ended, failed: false }
    }

    /// A sender of 1xx responses, which may outlive the body.
    pub fn interim(&self) -> Interim {
        Interim::new(self.link.clone(), self.turn)
    }

    /// The raw connection, once the response accepts an upgrade or CONNECT request. Only the last call's result
    /// resolves.
    pub fn on_upgrade(&self) -> Option<OnUpgrade> {
        if !self.upgrade {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        let mut state = self.link.state();
        if state.turn == self.turn {
            state.upgrade = Some(sender);
        }
        Some(OnUpgrade(receiver))
    }

    /// Takes a body of at most `bytes_max` that has arrived with its head.
    pub fn take_arrived(&mut self, bytes_max: usize) -> Option<Bytes> {
        /// A shorter body is copied, so that it does not keep its read buffer.
        const SHARED_BYTES_MIN: usize = 4 << 10;
        let length = usize::try_from(self.hint.exact()?).ok().filter(|length| *length <= bytes_max)?;
        let mut state = self.link.state();
        if state.turn != self.turn || state.stage == Stage::AwaitsContinue || state.inbox.bytes.len() < length {
            return None;
        }
        state.decoder = Decoder::EMPTY;
        self.hint = SizeHint::with_exact(0);
        self.ended = true;
        let input = &mut state.inbox.bytes;
        if length >= SHARED_BYTES_MIN {
            return Some(buffers::split(input, length));
        }
        let body = Bytes::copy_from_slice(&input[..length]);
        input.advance(length);
        Some(body)
    }

    fn poll_piece(&mut self, cx: &mut Context<'_>) -> Poll<Result<Piece, BodyError>> {
        let mut state = self.link.state();
        if state.turn != self.turn {
            return Poll::Ready(Err(BodyError::Over));
        }
        if state.body == BodyUse::Unread {
            state.begin_body();
        }
        loop {
            let state = &mut *state;
            match state.decoder.decode(&mut state.inbox.bytes, LineEnds::CrLf) {
                Ok(Piece::More) => {}
                Ok(piece) => {
                    state.reader = None;
                    self.hint = state.decoder.hint();
                    self.ended = state.decoder.is_done();
                    if self.ended {
                        state.end_body();
                    }
                    return Poll::Ready(Ok(piece));
                }
                Err(what) => {
                    state.malformed = Some(Malformed::Body(what));
                    return Poll::Ready(Err(BodyError::Malformed(what)));
                }
            }
            state.inbox.expect(state.decoder.hint().lower());
            match state.poll_fill_for_reader(cx) {
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(BodyError::Truncated)),
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error.into())),
                Poll::Pending => {
                    match &mut state.reader {
                        Some(waker) if waker.will_wake(cx.waker()) => {}
                        waker => *waker = Some(cx.waker().clone()),
                    }
                    return Poll::Pending;
                }
            }
        }
    }
}

impl Body for Incoming {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        if self.failed {
            return Poll::Ready(Some(Err(BodyError::Truncated)));
        }
        match self.poll_piece(cx) {
            Poll::Pending => Poll::Pending,
            Poll::Ready(Ok(Piece::Data(data))) => Poll::Ready(Some(Ok(Frame::data(data)))),
            Poll::Ready(Ok(Piece::Trailers(mut fields))) => {
                trailers::filter_request(&mut fields);
                Poll::Ready((!fields.is_empty()).then(|| Ok(Frame::trailers(fields))))
            }
            Poll::Ready(Ok(Piece::End | Piece::More)) => Poll::Ready(None),
            Poll::Ready(Err(error)) => {
                self.failed = true;
                self.hint = SizeHint::default();
                Poll::Ready(Some(Err(error)))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.ended
    }

    fn size_hint(&self) -> SizeHint {
        self.hint
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if self.ended {
            return;
        }
        // Unregister the reader. Its waker is dropped outside the lock.
        let mut state = self.link.state();
        if state.turn != self.turn {
            return;
        }
        let reader = state.reader.take();
        state.body = BodyUse::Dropped;
        state.end_body();
        drop(state);
        drop(reader);
    }
}

/// Sends 1xx responses for one request.
#[derive(Clone)]
pub struct Interim(Client);

#[derive(Clone)]
enum Client {
    /// With the low half of the request's turn, to keep held requests small.
    Http1(Arc<Link>, u32),
    /// With the stream's identifier.
    Http2(http2::Link, u32),
}

impl Interim {
    pub(super) fn new(link: Arc<Link>, turn: u64) -> Interim {
        Interim(Client::Http1(link, turn as u32))
    }

    pub(crate) fn http2(link: http2::Link, stream: u32) -> Interim {
        Interim(Client::Http2(link, stream))
    }

    /// Limits each read from an HTTP/1 client, while its request waits. HTTP/2 has flow control instead.
    pub(crate) fn limit_reads(&self, bytes: Option<usize>) {
        if let Client::Http1(link, _) = &self.0 {
            link.state().inbox.limit_reads(bytes);
        }
    }

    /// Returns the bytes received for a waiting request and not read yet, after freeing the spare
    /// buffer around them. Over HTTP/2, further input wakes the task.
    pub(crate) fn hold_input(&self, cx: &Context<'_>) -> usize {
        match &self.0 {
            Client::Http1(link, _) => link.state().inbox.hold(),
            Client::Http2(link, stream) => link.poll_unread(*stream, cx),
        }
    }

    /// When a 1xx response last came for this client, even if it could not be sent.
    pub(crate) fn last_forwarded(&self) -> Option<Instant> {
        match &self.0 {
            Client::Http1(link, _) => link.state().last_interim,
            Client::Http2(link, stream) => link.last_interim(*stream),
        }
    }

    /// Returns false if the final response has started, the client speaks HTTP/1.0, or the status
    /// is not interim (101 is final).
    pub fn send(&self, status: StatusCode, fields: &HeaderMap) -> bool {
        self.send_fields(status, &Fields::from_map(fields))
    }

    pub(crate) fn send_fields(&self, status: StatusCode, fields: &Fields) -> bool {
        status.is_informational()
            && status != StatusCode::SWITCHING_PROTOCOLS
            && match &self.0 {
                Client::Http1(link, turn) => link.interim(*turn, status, fields),
                Client::Http2(link, stream) => link.send_interim(*stream, status, fields),
            }
    }
}
