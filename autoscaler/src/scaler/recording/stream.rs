//! The bounded buffer between the scaler, which never blocks, and a recording's response body.

use bytes::Bytes;
use http_body::{Body, Frame};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// Maximum bytes buffered for one reader.
pub const UNREAD_MAX: usize = 8 << 20;

#[derive(Default)]
struct Unread {
    lines: Vec<u8>,
    /// Whether the writer or the reader was dropped.
    ended: bool,
    reader: Option<Waker>,
}

/// The writing half.
pub(super) struct Lines(Arc<Mutex<Unread>>);

/// The reading half, which yields whole JSON lines until the autoscaler stops. Dropping it ends the recording.
pub struct Recording(Arc<Mutex<Unread>>);

pub(super) fn pair() -> (Lines, Recording) {
    let unread = Arc::new(Mutex::new(Unread::default()));
    (Lines(unread.clone()), Recording(unread))
}

impl Lines {
    /// Returns false if the buffer is full.
    pub(super) fn put(&self, line: &[u8]) -> bool {
        let mut unread = self.0.lock();
        if unread.lines.len() + line.len() + 1 > UNREAD_MAX {
            return false;
        }
        unread.lines.extend_from_slice(line);
        unread.lines.push(b'\n');
        if let Some(reader) = unread.reader.take() {
            reader.wake();
        }
        true
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.lock().ended
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        let mut unread = self.0.lock();
        unread.ended = true;
        if let Some(reader) = unread.reader.take() {
            reader.wake();
        }
    }
}

impl Recording {
    /// Takes the lines buffered since the last call.
    pub fn read(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.0.lock().lines)
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        let mut unread = self.0.lock();
        unread.ended = true;
        unread.lines = Vec::new();
    }
}

impl Body for Recording {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let mut unread = self.0.lock();
        if !unread.lines.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(std::mem::take(&mut unread.lines).into()))));
        }
        if unread.ended {
            return Poll::Ready(None);
        }
        unread.reader = Some(context.waker().clone());
        Poll::Pending
    }
}
