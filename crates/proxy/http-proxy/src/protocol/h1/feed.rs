//! Polls a body and encodes it into an outbox.

use super::encode::Encoder;
use super::limits::{QUEUED_BYTES_MAX, SPLICED_BYTES_MIN};
use crate::admission::memory;
use crate::net::outbox::Outbox;
use bytes::Bytes;
use http::HeaderMap;
use http_body::Body;
use std::fmt::Display;
use std::pin::Pin;
use std::task::{Context, Poll};

/// A body that is being written.
pub(super) struct Feed<B> {
    body: B,
    whole: bool,
    encoder: Encoder,
    trailers: Option<Box<HeaderMap>>,
}

/// The progress of encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fed {
    /// The whole body is in the outbox.
    Whole,
    Full,
    /// More is to come.
    Waiting,
}

impl<B> Feed<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    #[inline(always)]
    pub(super) fn new(body: B, encoder: Encoder, out: &mut Outbox) -> Result<Feed<B>, String> {
        let ended = body.is_end_stream();
        let mut feed = Feed { body, whole: false, encoder, trailers: None };
        if ended || encoder.is_full() {
            feed.finish(out)?;
        }
        Ok(feed)
    }

    pub(super) fn is_whole(&self) -> bool {
        self.whole
    }

    pub(super) fn has_trailers(&self) -> bool {
        self.trailers.is_some()
    }

    /// Encodes all available frames, and shows their data to `on_data`. Errors come from the body.
    #[inline]
    pub(super) fn poll(
        &mut self,
        out: &mut Outbox,
        cx: &mut Context<'_>,
        mut on_data: impl FnMut(&Bytes),
    ) -> Result<Fed, String> {
        while !self.whole {
            if out.len() >= memory::transfer_limit().unwrap_or(QUEUED_BYTES_MAX) {
                return Ok(Fed::Full);
            }
            if self.poll_one(out, cx, &mut on_data)?.is_pending() {
                return Ok(Fed::Waiting);
            }
        }
        Ok(Fed::Whole)
    }

    /// Encodes one frame of a body that is not whole yet.
    pub(super) fn poll_one(
        &mut self,
        out: &mut Outbox,
        cx: &mut Context<'_>,
        on_data: &mut dyn FnMut(&Bytes),
    ) -> Result<Poll<()>, String> {
        let frame = match Pin::new(&mut self.body).poll_frame(cx) {
            Poll::Pending => return Ok(Poll::Pending),
            Poll::Ready(None) => return self.finish(out).map(Poll::Ready),
            Poll::Ready(Some(frame)) => frame.map_err(|error| error.to_string())?,
        };
        match frame.into_data() {
            Ok(data) => {
                on_data(&data);
                self.encoder.data(data, out).map_err(|error| error.to_string())?;
            }
            Err(frame) => self.trailers.get_or_insert_default().extend(frame.into_trailers().unwrap_or_default()),
        }
        if self.encoder.is_full() || self.body.is_end_stream() {
            self.finish(out)?;
        }
        Ok(Poll::Ready(()))
    }

    /// The bytes that are still to come, if the body is long enough to be spliced.
    #[inline]
    pub(super) fn worth_splicing(&self) -> Option<u64> {
        match self.encoder {
            Encoder::Length(left @ SPLICED_BYTES_MIN..) if memory::transfer_limit().is_none() => Some(left),
            _ => None,
        }
    }

    /// Counts bytes that have bypassed the outbox.
    pub(super) fn skip(&mut self, bytes: usize) {
        if let Encoder::Length(left) = &mut self.encoder {
            *left -= bytes as u64;
            self.whole = *left == 0;
        }
    }

    fn finish(&mut self, out: &mut Outbox) -> Result<(), String> {
        self.encoder.end(self.trailers.as_deref(), out).map_err(|error| error.to_string())?;
        self.whole = true;
        Ok(())
    }

    pub(super) fn body(&mut self) -> &mut B {
        &mut self.body
    }

    /// The rest of the body.
    pub(super) fn into_body(self) -> B {
        self.body
    }
}
