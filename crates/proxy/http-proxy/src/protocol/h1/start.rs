//! A request's first write. Until a byte is written, the whole request can be recovered.

use super::client::Wire;
use super::feed::Feed;
use super::outgoing::{Break, Hold, SendError, Unsent};
use bytes::Bytes;
use http_body::Body;
use std::fmt::Display;
use std::task::{Context, Poll};

/// The data that has been taken from the body.
pub(super) struct Start {
    first: Option<Bytes>,
    more: Vec<Bytes>,
    has_polled_body: bool,
}

impl Start {
    #[inline]
    pub(super) fn new(begun: Option<Bytes>) -> Start {
        Start { first: begun, more: Vec::new(), has_polled_body: false }
    }

    /// Writes the head, together with as much of the body as is available. Ready once a byte is written.
    #[inline]
    pub(super) fn poll<B>(&mut self, wire: &mut Wire<B>, cx: &mut Context<'_>) -> Poll<Result<(), SendError<B>>>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: Display,
    {
        if let Some(feed) = &mut wire.feed
            && matches!(wire.hold, Hold::No)
            && !self.has_polled_body
        {
            self.has_polled_body = true;
            let fed = feed.poll(&mut wire.out, cx, |data| self.keep(data.clone()));
            fed.map_err(|error| SendError::Broken { cause: error.into(), at: Break::RequestBody })?;
        }
        match wire.out.poll_flush(&mut wire.socket, cx) {
            Poll::Ready(Ok(())) => drop(wire.feed.take_if(|feed| feed.is_whole())),
            Poll::Ready(Err(error)) => {
                wire.note_write_error(&error);
                if wire.out.sent == 0 {
                    return Poll::Ready(Err(self.failed(wire.feed.take(), error.to_string())));
                }
            }
            Poll::Pending if wire.out.sent == 0 => return Poll::Pending,
            Poll::Pending => {}
        }
        Poll::Ready(Ok(()))
    }

    fn keep(&mut self, data: Bytes) {
        match self.first {
            None => self.first = Some(data),
            Some(_) => self.more.push(data),
        }
    }

    #[cold]
    fn failed<B>(&mut self, feed: Option<Feed<B>>, error: String) -> SendError<B>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: Display,
    {
        // Trailers cannot be put back.
        let Some(feed) = feed.filter(|feed| !feed.has_trailers()) else {
            return SendError::Broken { cause: error.into(), at: Break::BeforeAnswer };
        };
        let begun = self.first.take().map(|first| [&first[..], &self.more.concat()].concat().into());
        SendError::NotSent { unsent: Box::new(Unsent { begun, rest: feed.into_body() }), cause: error.into() }
    }
}
