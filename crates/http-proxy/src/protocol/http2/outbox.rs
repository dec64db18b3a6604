//! The write queue. Small frames share one buffer; large data is not copied.

use bytes::{Buf, Bytes};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::IoSlice;

/// Shorter body pieces are copied.
const COPIED_BYTES_MAX: usize = 1024;
/// The number and size of the buffers that a thread keeps.
const BUFFERS_KEPT: usize = 8;
const KEPT_BYTES_MAX: usize = 64 * 1024;
/// Written bytes at the buffer's front are removed beyond this size.
const WRITTEN_BYTES_MAX: usize = 16 * 1024;
const BUFFER_BYTES: usize = 4 * 1024;
/// Most iovecs per write.
pub(super) const SLICES: usize = 32;

#[derive(Default)]
pub(super) struct Outbox {
    /// Returned to the thread's pool when empty.
    small: Vec<u8>,
    /// Bytes of `small` already written.
    start: usize,
    /// Large data, each with its position in `small`.
    large: VecDeque<(usize, Bytes)>,
    large_bytes: usize,
}

thread_local! {
    static KEPT: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

impl Outbox {
    /// The buffer for small frames.
    pub(super) fn small(&mut self) -> &mut Vec<u8> {
        if self.small.capacity() == 0 {
            let kept = KEPT.try_with(|kept| kept.borrow_mut().pop()).ok().flatten();
            self.small = kept.unwrap_or_else(|| Vec::with_capacity(BUFFER_BYTES));
        }
        &mut self.small
    }

    /// Appends body data.
    pub(super) fn push(&mut self, piece: Bytes) {
        if piece.len() <= COPIED_BYTES_MAX {
            self.small().extend_from_slice(&piece);
        } else {
            self.large_bytes += piece.len();
            self.large.push_back((self.small.len(), piece));
        }
    }

    pub(super) fn len(&self) -> usize {
        self.small.len() - self.start + self.large_bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.small.is_empty() && self.large.is_empty()
    }

    /// The first pieces, in order. Returns how many.
    pub(super) fn slices<'b>(&'b self, slices: &mut [IoSlice<'b>; SLICES]) -> usize {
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

    /// Removes written bytes.
    pub(super) fn written(&mut self, mut count: usize) {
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
    fn drop(&mut self) {
        self.give_back();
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
