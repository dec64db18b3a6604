//! The backoff before a failed process is restarted.

use std::time::Duration;

/// The exponential backoff between failed starts of one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The delay after the first failure (default 50 ms).
    pub first: Duration,
    /// Longest wait (default 10 s).
    pub cap: Duration,
    /// A pod's failures are forgotten once it has been ready this long (default 10 s).
    pub(crate) reset_after: Duration,
}

impl Default for Backoff {
    fn default() -> Backoff {
        Backoff { first: Duration::from_millis(50), cap: Duration::from_secs(10), reset_after: Duration::from_secs(10) }
    }
}

impl Backoff {
    /// The delay after this many consecutive failures.
    pub(super) fn wait(&self, failures: u32) -> Duration {
        let Some(doublings) = failures.checked_sub(1) else {
            return Duration::ZERO;
        };
        let factor = 2_u32.checked_pow(doublings).unwrap_or(u32::MAX);
        self.first.saturating_mul(factor).min(self.cap)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_up_to_the_cap() {
        let backoff = Backoff::default();
        let waits: Vec<u128> = [0, 1, 2, 3, 8, 9, 40, u32::MAX].iter().map(|n| backoff.wait(*n).as_millis()).collect();
        assert_eq!(waits, [0, 50, 100, 200, 6400, 10_000, 10_000, 10_000]);
    }
}
