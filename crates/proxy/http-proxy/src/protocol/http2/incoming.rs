//! Receives a body from an HTTP/2 stream.

use super::connection::Piece;
use super::link::Receiving;
use super::reason::Error;
use crate::protocol::h1::Interim;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use http_body::{Body, Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// The body of a request or a response.
pub struct Incoming {
    /// None once nothing follows.
    stream: Option<Receiving>,
    length: Option<u64>,
    /// As of the last read.
    ended: bool,
    /// Set on requests.
    pub(crate) interim: Option<Interim>,
    /// The client waits for `100 Continue`, which the first read sends.
    pub(super) expects_continue: bool,
}

impl Incoming {
    /// `length` is the declared content length.
    pub(crate) fn new(stream: Option<Receiving>, length: Option<u64>) -> Incoming {
        let ended = stream.as_ref().is_none_or(Receiving::is_read);
        Incoming { stream, length: if ended { Some(0) } else { length }, ended, interim: None, expects_continue: false }
    }

    /// A number that changes when data arrives; `None` while we keep the client from sending.
    pub(crate) fn progress(&self) -> Option<u64> {
        self.stream.as_ref()?.progress()
    }

    /// Takes a body that has arrived with its head.
    pub(crate) fn take_arrived(&mut self) -> Option<Bytes> {
        if self.ended || self.expects_continue {
            return None;
        }
        let body = self.stream.as_mut()?.take_arrived()?;
        self.ended = true;
        Some(body)
    }

    /// An empty body for CONNECT, which is not tunnelled over HTTP/2.
    pub(crate) fn shut(stream: Option<Receiving>) -> Incoming {
        Incoming { stream, length: Some(0), ended: true, interim: None, expects_continue: false }
    }
}

impl Body for Incoming {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let this = self.get_mut();
        if this.ended {
            return Poll::Ready(None);
        }
        let Some(stream) = this.stream.as_mut() else { return Poll::Ready(None) };
        if std::mem::take(&mut this.expects_continue)
            && let Some(interim) = &this.interim
        {
            interim.send(StatusCode::CONTINUE, &HeaderMap::new());
        }
        let (piece, last) = ready!(stream.poll_piece(cx));
        this.ended = last;
        Poll::Ready(match piece {
            Some(Ok(Piece::Data(piece))) => Some(Ok(Frame::data(piece))),
            Some(Ok(Piece::Trailers(trailers))) => Some(Ok(Frame::trailers(*trailers))),
            // Any reset truncates an unfinished body. An early response ends before its NO_ERROR
            // reset.
            Some(Err(error)) => Some(Err(error)),
            None => None,
        })
    }

    fn is_end_stream(&self) -> bool {
        self.ended
    }

    fn size_hint(&self) -> SizeHint {
        self.length.map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
