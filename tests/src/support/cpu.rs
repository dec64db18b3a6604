//! Keeps tests that load the CPU away from tests that measure time.
//!
//! Most tests only wait, so `tests/run` runs more of them at once than there are cores.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ends the reservation when dropped.
#[must_use]
pub struct Reservation {
    _guard: MutexGuard<'static, ()>,
}

/// Blocks until no other test of this binary has a reservation.
///
/// Call it first in a test that keeps a core busy, or that a busy machine could fail.
pub fn reserve() -> Reservation {
    static CPU: Mutex<()> = Mutex::new(());
    Reservation { _guard: CPU.lock().unwrap_or_else(PoisonError::into_inner) }
}
