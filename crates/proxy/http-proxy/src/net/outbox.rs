//! A socket's write queue. Heads, framing and small data share one buffer; large data is not copied.

use super::socket::Socket;
use bytes::{Buf, Bytes};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::AsyncWrite;

/// Shorter body pieces are copied.
const COPIED_BYTES_MAX: usize = 2048;
/// The number and size of the buffers that a thread keeps.
const BUFFERS_KEPT: usize = 8;
const KEPT_BYTES_MAX: usize = 64 * 1024;
/// Written bytes at the buffer's front are removed beyond this size.
const WRITTEN_BYTES_MAX: usize = 16 * 1024;
const BUFFER_BYTES: usize = 4 * 1024;
/// Most iovecs per write.
pub(crate) const SLICES: usize = 32;

#[derive(Default)]
pub(crate) struct Outbox {
    /// Returned to the thread's pool when empty.
    small: Vec<u8>,
    /// Bytes of `small` already written.
    start: usize,
    /// Large data, each with its position in `small`.
    large: VecDeque<(usize, Bytes)>,
    large_bytes: usize,
    /// All bytes that the kernel has accepted, by which timers see progress.
    pub(crate) sent: u64,
}

thread_local! {
    static KEPT: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

impl Outbox {
    /// The buffer for small pieces.
    #[inline]
    pub(crate) fn small(&mut self) -> &mut Vec<u8> {
        if self.small.capacity() == 0 {
            let kept = KEPT.try_with(|kept| kept.borrow_mut().pop()).ok().flatten();
            self.small = kept.unwrap_or_else(|| Vec::with_capacity(BUFFER_BYTES));
        }
        &mut self.small
    }

    #[inline]
    pub(crate) fn copy(&mut self, bytes: &[u8]) {
        self.small().extend_from_slice(bytes);
    }

    /// Appends body data.
    pub(crate) fn push(&mut self, piece: Bytes) {
        if piece.len() <= COPIED_BYTES_MAX {
            self.copy(&piece);
        } else {
            self.large_bytes += piece.len();
            self.large.push_back((self.small.len(), piece));
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.small.len() - self.start + self.large_bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.small.is_empty() && self.large.is_empty()
    }

    /// The first pieces, in order. Returns how many.
    pub(crate) fn slices<'b>(&'b self, slices: &mut [IoSlice<'b>; SLICES]) -> usize {
        let mut at = self.start;
        let mut count = 0;
        for (until, piece) in &self.large {
            if *until > at {
                if count == SLICES {
                    return count;
                }
                slices[count] = IoSlice::new(&self.small[at..*until]);
                count += 1;
                at = *until;
            }
            if count == SLICES {
                return count;
            }
            slices[count] = IoSlice::new(piece);
            count += 1;
        }
        if at < self.small.len() && count < SLICES {
            slices[count] = IoSlice::new(&self.small[at..]);
            count += 1;
        }
        count
    }

    /// Writes once, and returns the count for [`Outbox::written`].
    #[inline]
    pub(crate) fn poll_write(&self, socket: &mut Socket, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let socket = Pin::new(socket);
        let count = if self.large.is_empty() {
            ready!(socket.poll_write(cx, &self.small[self.start..]))?
        } else {
            let mut slices = [IoSlice::new(&[]); SLICES];
            let used = self.slices(&mut slices);
            ready!(socket.poll_write_vectored(cx, &slices[..used]))?
        };
        Poll::Ready(if count == 0 { Err(io::ErrorKind::WriteZero.into()) } else { Ok(count) })
    }

    /// Writes the whole queue.
    pub(crate) fn poll_flush(&mut self, socket: &mut Socket, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.is_empty() {
            let count = ready!(self.poll_write(socket, cx))?;
            self.written(count);
        }
        if socket.is_plaintext() { Poll::Ready(Ok(())) } else { Pin::new(socket).poll_flush(cx) }
    }

    /// Sends a short queue as the connection's last bytes. What is left needs [`Outbox::poll_flush`].
    pub(crate) fn try_write_last(&mut self, socket: &Socket) {
        if self.large.is_empty() && !self.is_empty() {
            self.written(socket.try_write_last(&self.small[self.start..]));
        }
    }

    /// Drops the content, and frees all memory.
    #[inline]
    pub(crate) fn clear(&mut self) {
        if self.small.capacity() > 0 || self.large.capacity() > 0 {
            *self = Outbox { sent: self.sent, small: Vec::new(), start: 0, large: VecDeque::new(), large_bytes: 0 };
        }
    }

    /// Removes written bytes.
    #[inline]
    pub(crate) fn written(&mut self, count: usize) {
        self.sent += count as u64;
        if self.large.is_empty() && self.start + count == self.small.len() {
            self.start = 0;
            self.give_back();
        } else {
            self.consume(count);
        }
    }

    fn consume(&mut self, mut count: usize) {
        while count > 0 {
            let until = self.large.front().map_or(self.small.len(), |(until, _)| *until);
            let step = count.min(until - self.start);
            self.start += step;
            count -= step;
            let Some((_, piece)) = self.large.front_mut() else { break };
            if self.start < until {
                break;
            }
            let step = count.min(piece.len());
            piece.advance(step);
            self.large_bytes -= step;
            count -= step;
            if piece.is_empty() {
                self.large.pop_front();
            }
        }
        if self.start == self.small.len() && self.large.is_empty() {
            self.start = 0;
            self.give_back();
        } else if self.start > WRITTEN_BYTES_MAX {
            // A busy connection may never empty the buffer.
            self.small.drain(..self.start);
            self.large.iter_mut().for_each(|(at, _)| *at -= self.start);
            self.start = 0;
        }
    }

    fn give_back(&mut self) {
        let mut buffer = std::mem::take(&mut self.small);
        if buffer.capacity() == 0 || buffer.capacity() > KEPT_BYTES_MAX {
            return;
        }
        buffer.clear();
        // The pool is gone if the thread is exiting.
        let _ = KEPT.try_with(|kept| {
            let mut kept = kept.borrow_mut();
            if kept.len() < BUFFERS_KEPT {
                kept.push(buffer);
            }
        });
    }
}

impl Drop for Outbox {
    #[inline]
    fn drop(&mut self) {
        if self.small.capacity() > 0 {
            self.give_back();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_comes_out_in_order_however_little_is_written_at_a_time() {
        let mut draw = fastrand::Rng::with_seed(3);
        for _ in 0..300 {
            let mut outbox = Outbox::default();
            let mut all = Vec::new();
            let mut got = Vec::new();
            for _ in 0..draw.usize(1..80) {
                let length = *draw.choice(&[0, 1, 9, 500, COPIED_BYTES_MAX + 1, 9000]).unwrap();
                let piece: Vec<u8> = (0..length).map(|_| draw.u8(..)).collect();
                all.extend_from_slice(&piece);
                match draw.bool() {
                    true => outbox.small().extend_from_slice(&piece),
                    false => outbox.push(piece.into()),
                }
                if draw.u8(..) < 60 {
                    write(&mut outbox, &mut got, &mut draw);
                }
            }
            while !outbox.is_empty() {
                assert_eq!(outbox.len(), all.len() - got.len());
                write(&mut outbox, &mut got, &mut draw);
            }
            assert!(got == all);
            assert_eq!(outbox.len(), 0);
        }
    }

    fn write(outbox: &mut Outbox, got: &mut Vec<u8>, draw: &mut fastrand::Rng) {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let count = outbox.slices(&mut slices);
        let ready: Vec<u8> = slices[..count].iter().flat_map(|slice| slice.iter().copied()).collect();
        let most = if draw.bool() { ready.len() } else { draw.usize(0..=ready.len()) };
        got.extend_from_slice(&ready[..most]);
        outbox.written(most);
    }
}
