//! A request's first write. Until a byte is written, the whole request can be recovered.

use super::client::Wire;
use super::outgoing::{Break, Hold, Outgoing, SendError};
use bytes::Bytes;
use http::request;
use http_body::Body;
use std::fmt::Display;
use std::task::{Context, Poll};

/// What is needed to recover the request.
pub(super) struct Start {
    pub(super) parts: request::Parts,
    /// Data already taken from the body.
    pub(super) begun: Option<Bytes>,
    drawn: bool,
    /// A frame was taken that cannot be put back.
    unrecoverable: bool,
}

/// The outcome of the first write.
pub(super) enum Started {
    Sent,
    Waits,
    Failed(String),
    /// The body failed before anything was written.
    BodyFailed(String),
}

impl Start {
    pub(super) fn new(parts: request::Parts, begun: Option<Bytes>) -> Start {
        let drawn = begun.is_some();
        Start { parts, begun, drawn, unrecoverable: false }
    }

    /// Writes the head, together with the body's first frame if it is available.
    pub(super) fn poll<B>(&mut self, wire: &mut Wire<B>, cx: &mut Context<'_>) -> Started
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: Display,
    {
        if !self.drawn && matches!(wire.hold, Hold::No) {
            self.drawn = true;
            if let Some(feed) = &mut wire.feed {
                match feed.poll_one(&mut wire.out, cx) {
                    Ok(Poll::Ready(data)) => self.begun = data,
                    Ok(Poll::Pending) => {}
                    Err(error) => return Started::BodyFailed(error),
                }
                self.unrecoverable |= feed.has_trailers();
            }
        }
        let flushed = wire.out.poll_flush(&mut wire.socket, cx);
        if let Poll::Ready(Err(error)) = &flushed {
            wire.note_write_error(error);
        }
        if wire.out.written > 0 {
            return Started::Sent;
        }
        match flushed {
            Poll::Pending => Started::Waits,
            Poll::Ready(Ok(())) => Started::Sent,
            Poll::Ready(Err(error)) => Started::Failed(error.to_string()),
        }
    }

    /// The head, once it has been sent.
    pub(super) fn into_parts(self) -> request::Parts {
        self.parts
    }

    pub(super) fn failed<B>(self, wire: &mut Wire<B>, error: String) -> SendError<B>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: Display,
    {
        match wire.feed.take() {
            Some(feed) if !self.unrecoverable => {
                let unsent = Outgoing { parts: self.parts, begun: self.begun, body: feed.into_body() };
                SendError::NotSent { unsent: Box::new(unsent), cause: error.into() }
            }
            _ => SendError::Broken { cause: error.into(), at: Break::BeforeAnswer, head: Some(Box::new(self.parts)) },
        }
    }
}
