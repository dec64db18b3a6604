//! A socket's read buffer.

use super::buffers;
use super::limits::{BUFFER_BYTES, HELD_READ_BYTES};
use crate::admission::memory::ReadAhead;
use crate::net::socket::Socket;
use bytes::{BufMut, BytesMut};
use std::future::Future;
use std::io;
use std::pin::pin;
use std::task::{Context, Poll};
use tokio::io::AsyncReadExt;

#[derive(Default)]
pub(super) struct Inbox {
    pub(super) bytes: BytesMut,
    /// EOF was read.
    pub(super) ended: bool,
    /// The last read was pending, and registered its waker.
    pub(super) waits: bool,
    /// Size class of the next buffer.
    class: usize,
    /// The size of each read while a request is held, or 0.
    held_read: u16,
    /// Nothing was read since [`Inbox::shrink`].
    is_shrunk: bool,
    read_ahead: Option<ReadAhead>,
}

/// The unread input that a request's own charge covers.
const FREE_UNREAD_BYTES: usize = 4 << 10;

impl Inbox {
    /// Reads once; 0 at the end. The buffer is borrowed only when there is
    /// something to read, so that waiting costs no memory.
    pub(super) fn poll_fill(&mut self, socket: &mut Socket, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if self.ended {
            return Poll::Ready(Ok(0));
        }
        let worth = socket.poll_worth_reading(cx)?;
        self.waits = worth.is_pending();
        if self.waits {
            self.release();
            return Poll::Pending;
        }
        self.is_shrunk = false;
        let spare = self.reserve_read();
        let read = match socket.try_read(&mut (&mut self.bytes).limit(spare), spare) {
            Some(read) => Poll::Ready(read),
            None => {
                let mut window = (&mut self.bytes).limit(spare);
                let read = pin!(socket.read_buf(&mut window));
                read.poll(cx)
            }
        };
        match read {
            Poll::Ready(Ok(0)) => self.ended = true,
            Poll::Ready(Ok(count)) if count == spare && !self.is_held() => {
                self.class = (self.class + 1).min(BUFFER_BYTES.len() - 1);
            }
            Poll::Ready(Ok(count)) if count < BUFFER_BYTES[0] / 2 => self.class = 0,
            Poll::Pending => self.release(),
            Poll::Ready(_) => {}
        }
        read
    }

    /// After a read that has filled its buffer, sizes the next one for the `left` bytes of a body.
    #[inline]
    pub(super) fn expect(&mut self, left: u64) {
        while (1..BUFFER_BYTES.len() - 1).contains(&self.class) && left > BUFFER_BYTES[self.class] as u64 {
            self.class += 1;
        }
    }

    /// Keeps the reads small while nothing consumes the input, and pays for what has piled up. False if there is no
    /// memory to read more.
    #[inline]
    pub(super) fn may_read_ahead(&mut self) -> bool {
        self.class = 0;
        if self.bytes.len() <= FREE_UNREAD_BYTES || self.is_held() {
            return true;
        }
        if self.read_ahead.is_none() {
            self.read_ahead = ReadAhead::new();
        }
        self.read_ahead.is_some()
    }

    /// Returns the size of the next read.
    #[inline]
    fn reserve_read(&mut self) -> usize {
        if self.is_held() {
            self.bytes.reserve(self.held_read.into());
            return self.held_read.into();
        }
        if self.bytes.capacity() - self.bytes.len() < BUFFER_BYTES[self.class] / 2 {
            self.reserve();
        }
        self.bytes.capacity() - self.bytes.len()
    }

    pub(super) fn is_held(&self) -> bool {
        self.held_read > 0
    }

    /// `None` ends the limit.
    pub(super) fn limit_reads(&mut self, bytes: Option<usize>) {
        self.held_read = bytes.map_or(0, |bytes| bytes.clamp(HELD_READ_BYTES, BUFFER_BYTES[0]) as u16);
    }

    /// Limits the reads and shrinks the buffer for a held request. Returns the bytes in it.
    pub(super) fn hold(&mut self) -> usize {
        if !self.is_held() {
            self.limit_reads(Some(0));
        }
        self.shrink();
        // The queue pays for the bytes of a held request.
        self.read_ahead = None;
        self.bytes.len()
    }

    /// Moves a short remainder out of its read buffer, before a wait that may be long.
    pub(super) fn shrink(&mut self) {
        if self.bytes.len() <= BUFFER_BYTES[1] && !std::mem::replace(&mut self.is_shrunk, true) {
            let exact = BytesMut::from(&self.bytes[..]);
            buffers::give(std::mem::replace(&mut self.bytes, exact));
        }
    }

    fn reserve(&mut self) {
        if self.bytes.is_empty() {
            buffers::give(std::mem::take(&mut self.bytes));
            self.bytes = buffers::take(self.class);
            self.read_ahead = None;
        } else {
            // An unfinished head or line: it has to stay in one piece.
            self.bytes.reserve(BUFFER_BYTES[self.class].max(self.bytes.len()));
        }
    }

    /// Returns an empty buffer to the pool.
    fn release(&mut self) {
        if self.bytes.is_empty() {
            buffers::give(std::mem::take(&mut self.bytes));
            self.read_ahead = None;
        }
    }

    /// Between requests: the next begins with a small read.
    pub(super) fn rest(&mut self) {
        self.release();
        self.class = 0;
    }

    /// Between responses. After one that has filled a small buffer, the next may come in a single read.
    pub(super) fn rest_after_response(&mut self) {
        self.release();
        self.class = self.class.min(1);
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        buffers::give(std::mem::take(&mut self.bytes));
    }
}
