//! Keeps tests that load the CPU away from tests that measure time.
//!
//! Most tests only wait, so `tests/run` runs more of them at once than there are cores.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ends the reservation when dropped.
#[must_use]
pub struct Reservation {
    _guard: MutexGuard<'static, ()>,
}

/// Blocks until no other test of this program has a reservation.
///
/// Call it first in a test that keeps a core busy, or that a busy machine could fail.
///
/// # Panics
/// Under nextest, if the test is in no test group. Each test then has a process of its own, so only its group can make
/// it wait.
pub fn reserve() -> Reservation {
    static CPU: Mutex<()> = Mutex::new(());
    if let Ok(group) = std::env::var("NEXTEST_TEST_GROUP") {
        assert_ne!(group, "@global", "add this test to a group in .config/nextest.toml");
    }
    Reservation { _guard: CPU.lock().unwrap_or_else(PoisonError::into_inner) }
}
