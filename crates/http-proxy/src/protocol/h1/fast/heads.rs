//! A per-thread pool of buffers for rewritten heads.

use std::cell::RefCell;

/// Bounds on the number and size of pooled buffers.
const KEPT_MAX: usize = 128;
const BYTES_MAX: usize = 8 << 10;
/// Fits most heads together with a small body.
const BYTES: usize = 2 << 10;

thread_local! {
    static KEPT: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

pub(super) fn take() -> Vec<u8> {
    let kept = KEPT.try_with(|kept| kept.borrow_mut().pop()).ok().flatten();
    kept.unwrap_or_else(|| Vec::with_capacity(BYTES))
}

/// Returns a buffer to the pool, unless its size is unusual.
pub(super) fn give(mut buffer: Vec<u8>) {
    if !(BYTES..=BYTES_MAX).contains(&buffer.capacity()) {
        return;
    }
    buffer.clear();
    // The pool is gone if the thread is exiting.
    let _ = KEPT.try_with(|kept| {
        let mut kept = kept.borrow_mut();
        if kept.len() < KEPT_MAX {
            kept.push(buffer);
        }
    });
}
