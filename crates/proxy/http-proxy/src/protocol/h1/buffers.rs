//! A per-thread pool of read buffers. An idle connection holds none.

use super::limits::{BUFFER_BYTES, BUFFERS_KEPT, BUFFERS_LENT};
use crate::admission::memory;
use bytes::{Bytes, BytesMut};
use std::cell::RefCell;
use std::collections::VecDeque;

#[derive(Default)]
struct Kept {
    free: [Vec<BytesMut>; BUFFER_BYTES.len()],
    /// Buffers that were returned while a body frame still shared them.
    lent: VecDeque<BytesMut>,
}

thread_local! {
    static KEPT: RefCell<Kept> = RefCell::default();
}

/// An empty buffer of the size of `class`, or a smaller one while many transfers are blocked.
pub(super) fn take(class: usize) -> BytesMut {
    let class = match memory::transfer_limit() {
        None => class.min(BUFFER_BYTES.len() - 1),
        Some(limit) if limit < BUFFER_BYTES[0] => return BytesMut::with_capacity(limit),
        Some(_) => 0,
    };
    let kept = KEPT.try_with(|kept| kept.borrow_mut().take(class)).ok().flatten();
    kept.unwrap_or_else(|| BytesMut::with_capacity(BUFFER_BYTES[class]))
}

/// Takes `length` bytes from the front of a read buffer.
#[inline]
pub(super) fn split(input: &mut BytesMut, length: usize) -> Bytes {
    // A buffer that is only shared is lost to the pool while many others are, and a new one costs page faults.
    if length == input.len() && length > BUFFER_BYTES[0] / 4 {
        return freeze(std::mem::take(input));
    }
    input.split_to(length).freeze()
}

/// The buffer returns to the pool when the last reference is dropped.
pub(super) fn freeze(buffer: BytesMut) -> Bytes {
    Bytes::from_owner(Pooled(buffer))
}

struct Pooled(BytesMut);

impl AsRef<[u8]> for Pooled {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Pooled {
    fn drop(&mut self) {
        give(std::mem::take(&mut self.0));
    }
}

/// Returns a buffer to the pool.
#[inline]
pub(super) fn give(buffer: BytesMut) {
    if buffer.capacity() > 0 {
        keep(buffer);
    }
}

fn keep(mut buffer: BytesMut) {
    buffer.clear();
    // The pool is gone if the thread is exiting.
    let _ = KEPT.try_with(|kept| kept.borrow_mut().give(buffer));
}

/// Frees the buffers that this thread keeps.
pub(crate) fn release() {
    KEPT.take();
}

impl Kept {
    fn take(&mut self, class: usize) -> Option<BytesMut> {
        if self.free[class].is_empty()
            && let Some(buffer) = self.lent.pop_front()
        {
            self.give(buffer);
        }
        self.free[class].pop()
    }

    fn give(&mut self, mut buffer: BytesMut) {
        // The remaining capacity identifies the size class, unless much was split off.
        let class = BUFFER_BYTES.iter().position(|bytes| buffer.capacity() <= *bytes);
        let likely = class.filter(|class| buffer.try_reclaim(BUFFER_BYTES[*class]));
        let any = || (0..BUFFER_BYTES.len()).rev().find(|class| buffer.try_reclaim(BUFFER_BYTES[*class]));
        let reclaimed = likely.or_else(any);
        match reclaimed {
            Some(class) if self.free[class].len() < BUFFERS_KEPT[class] => self.free[class].push(buffer),
            None if buffer.capacity() <= BUFFER_BYTES[0] => {
                // The oldest makes way, because one that is too small never comes back.
                if self.lent.len() == BUFFERS_LENT {
                    self.lent.pop_front();
                }
                self.lent.push_back(buffer);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn free() -> usize {
        KEPT.with_borrow(|kept| kept.free[0].len())
    }

    #[test]
    fn a_buffer_comes_back_once_nothing_refers_to_it_any_more() {
        let mut buffer = take(0);
        buffer.extend_from_slice(b"head and body");
        let head = buffer.split_to(4).freeze();
        let start = head.as_ptr();
        give(buffer);
        assert_eq!(free(), 0, "the head lives");
        assert_ne!(take(0).as_ptr(), start);
        drop(head);
        // The buffer that was still shared has moved to the back of the queue.
        let mut again = take(0);
        assert_eq!(again.as_ptr(), start);
        again.extend_from_slice(b"head and body");
        drop(again.split_to(4));
        give(again);
        assert_eq!(free(), 1);
        assert!(take(0).capacity() >= BUFFER_BYTES[0]);
    }

    #[test]
    fn what_is_kept_is_bounded() {
        let mut heads = Vec::new();
        for _ in 0..10 * BUFFERS_LENT {
            let mut buffer = BytesMut::with_capacity(BUFFER_BYTES[0]);
            buffer.extend_from_slice(b"head and body");
            heads.push(buffer.split_to(4).freeze());
            give(buffer);
            give(BytesMut::with_capacity(BUFFER_BYTES[0]));
            give(BytesMut::with_capacity(BUFFER_BYTES[2]));
        }
        KEPT.with_borrow(|kept| {
            assert_eq!((kept.free[0].len(), kept.free[2].len()), (BUFFERS_KEPT[0], BUFFERS_KEPT[2]));
            assert_eq!(kept.lent.len(), BUFFERS_LENT);
        });
    }
}
