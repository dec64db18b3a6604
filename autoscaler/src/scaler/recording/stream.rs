//! The bounded buffer between the scaler, which never blocks, and a recording's response body.

use bytes::Bytes;
use http_body::{Body, Frame};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// Maximum bytes buffered for one reader.
pub const UNREAD_MAX: usize = 8 << 20;

/// The state that both halves share.
#[derive(Default)]
struct Shared {
    /// The lines that the reader has not taken yet.
    lines: Vec<u8>,
    /// Whether the writer or the reader was dropped.
    ended: bool,
    reader: Option<Waker>,
}

/// The writing half.
pub(super) struct Lines {
    shared: Arc<Mutex<Shared>>,
}

/// The reading half, which yields whole JSON lines until the autoscaler stops. Dropping it ends the recording.
pub struct Recording {
    shared: Arc<Mutex<Shared>>,
}

pub(super) fn pair() -> (Lines, Recording) {
    let shared = Arc::new(Mutex::new(Shared::default()));
    (Lines { shared: shared.clone() }, Recording { shared })
}

impl Lines {
    /// Appends a line and its newline. Returns false, and appends nothing, if the buffer is full.
    pub(super) fn put(&self, line: &[u8]) -> bool {
        let mut shared = self.shared.lock();
        if shared.lines.len() + line.len() + 1 > UNREAD_MAX {
            return false;
        }
        shared.lines.extend_from_slice(line);
        shared.lines.push(b'\n');
        if let Some(reader) = shared.reader.take() {
            reader.wake();
        }
        true
    }

    /// Whether the reader was dropped.
    pub(super) fn is_closed(&self) -> bool {
        self.shared.lock().ended
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        let mut shared = self.shared.lock();
        shared.ended = true;
        if let Some(reader) = shared.reader.take() {
            reader.wake();
        }
    }
}

impl Recording {
    /// Takes the lines buffered since the last call.
    pub fn read(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.shared.lock().lines)
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        let mut shared = self.shared.lock();
        shared.ended = true;
        shared.lines = Vec::new();
    }
}

impl Body for Recording {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        let mut shared = self.shared.lock();
        if !shared.lines.is_empty() {
            let lines = std::mem::take(&mut shared.lines);
            return Poll::Ready(Some(Ok(Frame::data(lines.into()))));
        }
        if shared.ended {
            return Poll::Ready(None);
        }
        shared.reader = Some(context.waker().clone());
        Poll::Pending
    }
}
