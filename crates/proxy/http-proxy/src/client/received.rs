//! An upstream's response body, in either HTTP version or from a call.

use super::http1::Home;
use super::http2::Stream;
use crate::body::called::{Called, PodSide};
use crate::body::{Body, BodyError};
use crate::protocol::{h1, http2};
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The body of a response. Dropped before its end, it ends the exchange: the
/// connection over HTTP/1, the stream over HTTP/2.
pub struct Received(pub(crate) Source);

pub(crate) enum Source {
    Http1 {
        body: h1::Received<Body>,
        home: Home,
    },
    /// `upload` is the task that sends the rest of the request's body.
    Http2 {
        body: http2::Incoming,
        upload: Option<JoinHandle<()>>,
        _stream: Stream,
    },
    Called(Called),
}

impl Received {
    pub(crate) fn http1(body: h1::Received<Body>, home: Home) -> Received {
        Received(Source::Http1 { body, home })
    }

    pub(super) fn http2(body: http2::Incoming, upload: Option<JoinHandle<()>>, stream: Stream) -> Received {
        Received(Source::Http2 { body, upload, _stream: stream })
    }

    #[inline]
    pub(crate) fn called(body: Called) -> Received {
        Received(Source::Called(body))
    }

    /// Returns the connection to its pool after the body's end.
    pub fn put_back(self) {
        self.put_back_at(Instant::now());
    }

    #[inline]
    pub(crate) fn put_back_at(self, now: Instant) {
        match self.0 {
            Source::Http1 { mut body, home } => {
                if let Some(connection) = body.take_idle() {
                    home.put_back(connection, now);
                }
            }
            Source::Http2 { .. } => {}
            Source::Called(body) => body.end(),
        }
    }

    /// See [`h1::Received::splice`].
    pub(crate) fn splice(&mut self, bytes_max: u64) -> Option<h1::Spliced> {
        match &mut self.0 {
            Source::Http1 { body, .. } => body.splice(bytes_max),
            Source::Http2 { .. } => None,
            Source::Called(body) => body.splice(bytes_max),
        }
    }

    /// Whether the request's body is still being sent.
    #[inline]
    pub(crate) fn is_sending(&self) -> bool {
        match &self.0 {
            Source::Http1 { body, .. } => body.is_sending(),
            Source::Http2 { upload, .. } => upload.as_ref().is_some_and(|upload| !upload.is_finished()),
            Source::Called(body) => body.is_sending(),
        }
    }

    /// After the response's end: ready once the request's body has been sent, or either side has given it up.
    pub(crate) fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.0 {
            Source::Http1 { body, .. } => body.poll_sent(cx),
            Source::Http2 { upload: Some(upload), .. } => Pin::new(upload).poll(cx).map(drop),
            Source::Http2 { upload: None, .. } => Poll::Ready(()),
            Source::Called(body) => body.poll_sent(cx),
        }
    }

    /// Ends the exchange, although the request's body has not been sent.
    pub(crate) fn give_up(self) {
        match self.0 {
            Source::Http2 { upload: Some(upload), .. } => upload.abort(),
            Source::Called(body) => body.end(),
            Source::Http1 { .. } | Source::Http2 { .. } => {}
        }
    }

    /// Keeps the request body moving while the response is not read. Over HTTP/2, a task of its own does that.
    pub(crate) fn send_request_body(&mut self, cx: &mut Context<'_>) {
        match &mut self.0 {
            Source::Http1 { body, .. } => body.send_request_body(cx),
            Source::Http2 { .. } => {}
            Source::Called(body) => body.send_request_body(cx),
        }
    }

    /// Called instead of a read while the client is blocked. A called sidecar has no task of its own to notice that.
    pub(crate) fn poll_blocked(&mut self, cx: &mut Context<'_>) {
        if let Source::Called(body) = &mut self.0 {
            body.poll_blocked(cx);
        }
    }

    /// The raw connection, if the response has switched protocols.
    pub fn take_upgraded(&mut self) -> Option<PodSide> {
        match &mut self.0 {
            Source::Http1 { body, .. } => Some(PodSide { socket: body.take_upgraded()?, sidecar: None }),
            Source::Http2 { .. } => None,
            Source::Called(body) => body.take_upgraded(),
        }
    }
}

impl HttpBody for Received {
    type Data = Bytes;
    type Error = BodyError;

    #[inline]
    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match &mut self.get_mut().0 {
            Source::Http1 { body, .. } => Pin::new(body).poll_frame(cx).map_err(BodyError::from),
            Source::Http2 { body, .. } => Pin::new(body).poll_frame(cx).map_err(BodyError::from),
            Source::Called(body) => body.poll_frame(cx),
        }
    }

    #[inline]
    fn is_end_stream(&self) -> bool {
        match &self.0 {
            Source::Http1 { body, .. } => body.is_end_stream(),
            Source::Http2 { body, .. } => body.is_end_stream(),
            Source::Called(body) => body.is_end_stream(),
        }
    }

    #[inline]
    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Source::Http1 { body, .. } => body.size_hint(),
            Source::Http2 { body, .. } => body.size_hint(),
            Source::Called(body) => body.size_hint(),
        }
    }
}
