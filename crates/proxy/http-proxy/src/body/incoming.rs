//! A request body, in either HTTP version.

use super::called::Passed;
use super::replay::PREFIX_BYTES_MAX;
use crate::body::BodyError;
use crate::protocol::{h1, http2};
use crate::server::tunnel::ClientSide;
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll};

/// A request body, with access to 1xx responses and upgrades.
pub enum Incoming {
    Http1(h1::Incoming),
    Http2(http2::Incoming),
    /// From an activator in this process.
    Called(Box<Passed>),
}

impl Incoming {
    /// Sends the `100 Continue` that an HTTP/1 client expects, if there is no body whose first read would send it.
    #[cold]
    pub fn continue_if_empty(&self) {
        if matches!(self, Incoming::Http1(_))
            && self.is_end_stream()
            && let Some(interim) = self.interim()
        {
            interim.send(http::StatusCode::CONTINUE, &http::HeaderMap::new());
        }
    }

    /// Takes a short body that has arrived with its head.
    #[inline]
    pub(super) fn take_arrived(&mut self) -> Option<Bytes> {
        match self {
            Incoming::Http1(body) => body.take_arrived(PREFIX_BYTES_MAX),
            Incoming::Http2(body) => body.take_arrived(),
            Incoming::Called(_) => None,
        }
    }

    /// A sender of 1xx responses.
    #[inline]
    pub fn interim(&self) -> Option<h1::Interim> {
        match self {
            Incoming::Http1(body) => Some(body.interim()),
            Incoming::Http2(body) => body.interim.clone(),
            Incoming::Called(passed) => passed.interim.clone(),
        }
    }

    /// The client's side of the tunnel, for when the response has accepted a requested upgrade.
    pub fn on_upgrade(&mut self) -> Option<ClientSide> {
        match self {
            Incoming::Http1(body) => body.on_upgrade().map(ClientSide::Connection),
            Incoming::Http2(_) => None,
            Incoming::Called(passed) => passed.upgrade.take().map(ClientSide::Caller),
        }
    }
}

impl HttpBody for Incoming {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match self.get_mut() {
            Incoming::Http1(body) => Pin::new(body).poll_frame(cx).map_err(BodyError::from),
            Incoming::Http2(body) => Pin::new(body).poll_frame(cx).map_err(BodyError::from),
            Incoming::Called(passed) => Pin::new(&mut passed.body).poll_frame(cx),
        }
    }

    #[inline]
    fn is_end_stream(&self) -> bool {
        match self {
            Incoming::Http1(body) => body.is_end_stream(),
            Incoming::Http2(body) => body.is_end_stream(),
            Incoming::Called(passed) => passed.body.is_end_stream(),
        }
    }

    #[inline]
    fn size_hint(&self) -> SizeHint {
        match self {
            Incoming::Http1(body) => body.size_hint(),
            Incoming::Http2(body) => body.size_hint(),
            Incoming::Called(passed) => passed.body.size_hint(),
        }
    }
}
