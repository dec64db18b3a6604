//! Estimates a server's idle timeout from when it closes connections.
//!
//! A request sent just as the server closes is lost, and not every request can be retried. So a
//! connection is reused only well within that timeout.

use std::time::Duration;

/// The longest that a connection stays idle.
pub(crate) const IDLE_MAX: Duration = Duration::from_secs(90);
/// The longest idle time for a non-retryable request while there is no estimate. Older connections
/// stay pooled, and so reveal the timeout.
const UNPROVEN_MAX: Duration = Duration::from_millis(150);
/// The same for [`Stake::Accepted`]. Common idle timeouts are two seconds or more.
const UNPROVEN_MAX_TRUSTING: Duration = Duration::from_secs(1);
/// An earlier close may just be the server exiting. It counts after [`DOUBTFUL_MAX`] in a row.
const DOUBTFUL: Duration = Duration::from_millis(100);
const DOUBTFUL_MAX: u8 = 3;

/// What is lost if a connection is closed at the moment of its use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stake {
    /// Nothing, since the request can be retried.
    Nothing,
    /// The request.
    Request,
    /// The request, but the caller accepts that risk.
    Accepted,
}

/// The estimate for one server.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct IdleLimit {
    shortest: Option<Duration>,
    /// The longest that a connection is known to have been kept.
    kept: Duration,
    doubtful: u8,
}

impl IdleLimit {
    /// Records that the server closed a connection after `age` idle.
    pub(crate) fn closed_after(&mut self, age: Duration) {
        if age < DOUBTFUL {
            self.doubtful += 1;
            if self.doubtful < DOUBTFUL_MAX {
                return;
            }
        }
        self.doubtful = 0;
        self.hint(age);
    }

    /// Records the timeout that the server advertises (`Keep-Alive: timeout=…`).
    pub(crate) fn hint(&mut self, limit: Duration) {
        self.shortest = Some(self.shortest.map_or(limit, |known| known.min(limit)));
    }

    /// True if surviving for `age` would change the estimate.
    pub(crate) fn would_learn(&self, age: Duration) -> bool {
        age > self.kept
    }

    /// Records that a connection still worked after `age` idle.
    pub(crate) fn worked_after(&mut self, age: Duration) {
        self.kept = self.kept.max(age);
        if age >= DOUBTFUL {
            self.doubtful = 0;
        }
    }

    /// Resets the estimate after the server has exited.
    pub(crate) fn forget(&mut self) {
        *self = IdleLimit::default();
    }

    /// The longest idle time after which a connection may be reused.
    pub(crate) fn reuse_max(&self, stake: Stake) -> Duration {
        match (self.shortest, stake) {
            (Some(shortest), _) => (shortest * 3 / 4).min(IDLE_MAX),
            (None, Stake::Nothing) => IDLE_MAX,
            (None, Stake::Request) => (self.kept * 3 / 4).max(UNPROVEN_MAX),
            (None, Stake::Accepted) => (self.kept * 3 / 4).max(UNPROVEN_MAX_TRUSTING),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn connections_are_reused_for_three_quarters_of_the_shortest_idle_timeout_seen() {
        let mut limit = IdleLimit::default();
        assert_eq!((limit.reuse_max(Stake::Nothing), limit.reuse_max(Stake::Request)), (IDLE_MAX, UNPROVEN_MAX));
        limit.closed_after(ms(5000));
        assert_eq!((limit.reuse_max(Stake::Nothing), limit.reuse_max(Stake::Request)), (ms(3750), ms(3750)));
        limit.closed_after(ms(200));
        limit.closed_after(ms(400));
        assert_eq!(limit.reuse_max(Stake::Nothing), ms(150));
        limit.forget();
        assert_eq!(limit.reuse_max(Stake::Nothing), IDLE_MAX);
        limit.hint(Duration::from_secs(1_000_000));
        assert_eq!(limit.reuse_max(Stake::Nothing), IDLE_MAX);
    }

    #[test]
    fn non_retryable_requests_use_older_connections_once_those_have_worked() {
        let mut limit = IdleLimit::default();
        limit.worked_after(ms(190));
        assert_eq!(limit.reuse_max(Stake::Request), UNPROVEN_MAX);
        assert_eq!(limit.reuse_max(Stake::Accepted), UNPROVEN_MAX_TRUSTING);
        limit.worked_after(ms(4000));
        limit.worked_after(ms(10));
        assert_eq!(limit.reuse_max(Stake::Request), ms(3000));
        limit.closed_after(ms(2000));
        assert_eq!(limit.reuse_max(Stake::Request), ms(1500));
        limit.forget();
        assert_eq!(limit.reuse_max(Stake::Request), UNPROVEN_MAX);
    }

    #[test]
    fn a_server_exit_is_not_mistaken_for_a_short_idle_timeout() {
        let mut limit = IdleLimit::default();
        limit.closed_after(ms(3));
        limit.closed_after(ms(4));
        limit.worked_after(ms(150));
        limit.closed_after(ms(3));
        limit.closed_after(ms(4));
        assert_eq!(limit.reuse_max(Stake::Nothing), IDLE_MAX);
        limit.closed_after(ms(8));
        assert_eq!(limit.reuse_max(Stake::Nothing), ms(6));
    }
}
