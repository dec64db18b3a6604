//! A per-thread pool of buffers for received data, which avoids page faults from repeated
//! allocation.

use super::frame::PAYLOAD_BYTES_MAX;
use bytes::Bytes;
use std::cell::RefCell;

/// One full frame.
pub(super) const POOLED_BYTES: usize = PAYLOAD_BYTES_MAX;
const BUFFERS_KEPT: usize = 16;
/// Shorter data is copied out, because its holder accounts for its length and not the buffer's.
const PIECE_BYTES_MIN: usize = POOLED_BYTES / 4;

thread_local! {
    static KEPT: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

pub(super) fn take() -> Vec<u8> {
    let kept = KEPT.try_with(|kept| kept.borrow_mut().pop()).ok().flatten();
    kept.unwrap_or_else(|| Vec::with_capacity(POOLED_BYTES))
}

/// Starts a piece, in a pooled buffer if it is large.
pub(super) fn open(begin: &[u8]) -> Vec<u8> {
    if begin.len() <= POOLED_BYTES / 2 {
        return begin.to_vec();
    }
    let mut buffer = take();
    buffer.extend_from_slice(begin);
    buffer
}

/// Freezes a piece. A pooled buffer returns when the last reference is dropped.
pub(super) fn close(piece: Vec<u8>) -> Bytes {
    match (piece.capacity() == POOLED_BYTES, piece.len() < PIECE_BYTES_MIN) {
        (false, _) => Bytes::from(piece),
        (true, true) => Bytes::copy_from_slice(&Pooled(piece).0),
        (true, false) => Bytes::from_owner(Pooled(piece)),
    }
}

struct Pooled(Vec<u8>);

impl AsRef<[u8]> for Pooled {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Pooled {
    fn drop(&mut self) {
        let mut buffer = std::mem::take(&mut self.0);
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

#[cfg(test)]
mod tests {
    use super::*;

    fn kept() -> usize {
        KEPT.with_borrow(Vec::len)
    }

    fn piece(bytes: usize) -> Vec<u8> {
        let mut buffer = take();
        buffer.resize(bytes, b'x');
        buffer
    }

    #[test]
    fn a_buffer_returns_when_its_last_reference_is_dropped() {
        let whole = close(piece(POOLED_BYTES));
        let start = whole.as_ptr();
        let mut rest = whole.clone();
        let front = rest.split_to(10);
        drop((whole, rest));
        assert_eq!((kept(), &front[..]), (0, &[b'x'; 10][..]));
        drop(front);
        let again = take();
        assert_eq!((again.as_ptr(), kept()), (start, 0));
    }

    #[test]
    fn a_short_piece_keeps_no_pooled_buffer_and_an_unpooled_one_is_unchanged() {
        let short = close(piece(PIECE_BYTES_MIN - 1));
        assert_eq!((short.len(), kept()), (PIECE_BYTES_MIN - 1, 1));
        drop(short);
        assert!(close(open(b"alone")) == "alone" && kept() == 1);
        let long = [b'x'; POOLED_BYTES / 2 + 1];
        let piece = close(open(&long));
        assert!(piece == long[..] && kept() == 0);
        drop(piece);
        assert_eq!(kept(), 1);
    }

    #[test]
    fn what_is_kept_is_bounded() {
        let all: Vec<_> = (0..3 * BUFFERS_KEPT).map(|_| close(piece(POOLED_BYTES))).collect();
        drop(all);
        assert_eq!(kept(), BUFFERS_KEPT);
    }
}
