//! A response body, which owns its upstream connection.

use super::chunk::{LineEnds, Piece};
use super::client::Connection;
use super::decode::Decoder;
use super::error::BodyError;
use super::splice::Spliced;
use super::upgrade::Upgraded;
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use std::fmt::Display;
use std::pin::Pin;
use std::task::{Context, Poll};

/// The body of a response.
pub struct Received<B> {
    /// `None` once it was taken, or broke.
    connection: Option<Connection<B>>,
    decoder: Decoder,
    keep_alive: bool,
    upgrade: bool,
}

impl<B> Received<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    pub(super) fn new(connection: Connection<B>, decoder: Decoder, keep_alive: bool, upgrade: bool) -> Received<B> {
        Received { connection: Some(connection), decoder, keep_alive, upgrade }
    }

    /// Takes the connection if it is reusable: both messages are complete and allow keep-alive.
    pub fn take_idle(&mut self) -> Option<Connection<B>> {
        if !self.keep_alive || !self.decoder.is_done() {
            return None;
        }
        let mut connection = self.connection.take()?;
        let wire = &mut connection.0;
        // Bytes beyond the body make the connection unsafe to reuse.
        let quiet = wire.inbox.bytes.is_empty() && !wire.inbox.ended;
        (quiet && wire.is_sent()).then(|| connection.rest())
    }

    /// The raw connection, if the response has switched protocols (101, or 2xx
    /// to CONNECT).
    pub fn take_upgraded(&mut self) -> Option<Upgraded> {
        if !self.upgrade {
            return None;
        }
        let wire = *self.connection.take()?.0;
        let mut inbox = wire.inbox;
        let early = std::mem::take(&mut inbox.bytes).freeze();
        Some(Upgraded::new(wire.socket, early))
    }

    #[inline]
    pub(crate) fn is_sending(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.0.feed.is_some())
    }

    /// Sends more of the request body without reading the response. If that body fails, so does the next read.
    pub(crate) fn send_request_body(&mut self, cx: &mut Context<'_>) {
        self.connection.take_if(|connection| connection.0.pump(cx).is_err());
    }

    /// After the response's end: sends the rest of the request body. Ready at its end, or when the upstream closes.
    pub(crate) fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.send_request_body(cx);
        let Some(Connection(wire)) = self.connection.as_mut().filter(|connection| connection.0.feed.is_some()) else {
            return Poll::Ready(());
        };
        // No more input is due, so any ends the exchange.
        wire.inbox.poll_fill(&mut wire.socket, cx).map(drop)
    }

    /// Moves up to `bytes_max` of a body with a known length from the socket into a pipe. `None` if nothing has moved,
    /// and then a read finds the cause.
    pub(crate) fn splice(&mut self, bytes_max: u64) -> Option<Spliced> {
        let (Some(Connection(wire)), Decoder::Length(left)) = (&self.connection, &mut self.decoder) else {
            return None;
        };
        if !wire.socket.is_plaintext() || !wire.inbox.bytes.is_empty() || !wire.is_sent() || !wire.socket.has_input() {
            return None;
        }
        let spliced = Spliced::take(wire.socket.tcp(), bytes_max.min(*left))?;
        *left -= spliced.bytes() as u64;
        Some(spliced)
    }

    #[inline]
    fn poll_piece(&mut self, cx: &mut Context<'_>) -> Poll<Result<Piece, BodyError>> {
        let Some(connection) = &mut self.connection else { return Poll::Ready(Err(BodyError::Over)) };
        let wire = &mut *connection.0;
        // Keep sending the request body, or a full-duplex exchange would deadlock.
        wire.pump(cx).map_err(BodyError::RequestBody)?;
        let line_ends = if wire.is_strict { LineEnds::CrLf } else { LineEnds::Any };
        loop {
            match self.decoder.decode(&mut wire.inbox.bytes, line_ends).map_err(BodyError::Malformed)? {
                Piece::More => {}
                piece => return Poll::Ready(Ok(piece)),
            }
            wire.inbox.expect(self.decoder.hint().lower());
            match std::task::ready!(wire.inbox.poll_fill(&mut wire.socket, cx)) {
                Ok(0) => {
                    self.decoder.end()?;
                    return Poll::Ready(Ok(Piece::End));
                }
                Ok(_) => {}
                Err(error) => return Poll::Ready(Err(error.into())),
            }
        }
    }
}

impl<B> Body for Received<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        if self.decoder.is_done() {
            return Poll::Ready(None);
        }
        match std::task::ready!(self.poll_piece(cx)) {
            Ok(Piece::Data(data)) => Poll::Ready(Some(Ok(Frame::data(data)))),
            Ok(Piece::Trailers(trailers)) => Poll::Ready(Some(Ok(Frame::trailers(trailers)))),
            Ok(Piece::End | Piece::More) => Poll::Ready(None),
            Err(error) => {
                self.connection = None;
                Poll::Ready(Some(Err(error)))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.decoder.is_done()
    }

    fn size_hint(&self) -> SizeHint {
        self.decoder.hint()
    }
}
