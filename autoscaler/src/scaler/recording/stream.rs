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

/// The state that both halves share.
#[derive(Default)]
struct Unread {
    lines: Vec<u8>,
    /// Whether the writer or the reader was dropped.
    ended: bool,
    reader: Option<Waker>,
}

/// The writing half.
pub(super) struct Lines {
    unread: Arc<Mutex<Unread>>,
}

/// The reading half, which yields whole JSON lines until the autoscaler stops. Dropping it ends the recording.
pub struct Recording {
    unread: Arc<Mutex<Unread>>,
}

pub(super) fn pair() -> (Lines, Recording) {
    let unread = Arc::new(Mutex::new(Unread::default()));
    (Lines { unread: unread.clone() }, Recording { unread })
}

impl Lines {
    /// Appends a line and its newline. Returns false, and appends nothing, if the buffer is full.
    pub(super) fn put(&self, line: &[u8]) -> bool {
        let mut unread = self.unread.lock();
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

    /// Whether the reader was dropped.
    pub(super) fn is_closed(&self) -> bool {
        self.unread.lock().ended
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        let mut unread = self.unread.lock();
        unread.ended = true;
        if let Some(reader) = unread.reader.take() {
            reader.wake();
        }
    }
}

impl Recording {
    /// Takes the lines buffered since the last call.
    pub fn read(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.unread.lock().lines)
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        let mut unread = self.unread.lock();
        unread.ended = true;
        unread.lines = Vec::new();
    }
}

impl Body for Recording {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let mut unread = self.unread.lock();
        if !unread.lines.is_empty() {
            let lines = std::mem::take(&mut unread.lines);
            return Poll::Ready(Some(Ok(Frame::data(lines.into()))));
        }
        if unread.ended {
            return Poll::Ready(None);
        }
        unread.reader = Some(context.waker().clone());
        Poll::Pending
    }
}
