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
#[derive(Clone, Copy, Debug)]
pub(crate) enum IdleLimit {
    /// No close has been seen, and a connection has been kept for this long.
    AtLeast(Duration),
    /// A close lowers it, and a connection that outlives it raises it again. The close may have been a reload.
    About(Duration),
}

impl Default for IdleLimit {
    fn default() -> IdleLimit {
        IdleLimit::AtLeast(Duration::ZERO)
    }
}

impl IdleLimit {
    /// Records that the server closed a connection after `age` idle, or advertises that it will.
    pub(crate) fn closed_after(&mut self, age: Duration) {
        *self = match *self {
            IdleLimit::AtLeast(_) => IdleLimit::About(age),
            IdleLimit::About(known) => IdleLimit::About(known.min(age)),
        };
    }

    /// True if surviving for `age` would change the estimate.
    pub(crate) fn would_learn(&self, age: Duration) -> bool {
        let (IdleLimit::AtLeast(known) | IdleLimit::About(known)) = self;
        age > *known
    }

    /// Records that a connection was still open after `age` idle.
    pub(crate) fn worked_after(&mut self, age: Duration) {
        let (IdleLimit::AtLeast(known) | IdleLimit::About(known)) = self;
        *known = age.max(*known);
    }

    /// The longest idle time after which a connection may be reused.
    pub(crate) fn reuse_max(&self, stake: Stake) -> Duration {
        match (*self, stake) {
            (_, Stake::Nothing) => IDLE_MAX,
            (IdleLimit::About(limit), _) => limit.min(IDLE_MAX) * 3 / 4,
            (IdleLimit::AtLeast(kept), Stake::Request) => (kept * 3 / 4).max(UNPROVEN_MAX),
            (IdleLimit::AtLeast(kept), Stake::Accepted) => (kept * 3 / 4).max(UNPROVEN_MAX_TRUSTING),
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
    fn a_close_lowers_the_limit_of_requests_that_cannot_be_retried_and_a_survivor_raises_it() {
        let mut limit = IdleLimit::default();
        let both = |limit: &IdleLimit| (limit.reuse_max(Stake::Nothing), limit.reuse_max(Stake::Request));
        assert_eq!(both(&limit), (IDLE_MAX, UNPROVEN_MAX));
        limit.closed_after(ms(5000));
        assert_eq!(both(&limit), (IDLE_MAX, ms(3750)));
        limit.closed_after(ms(4));
        limit.closed_after(ms(400));
        assert_eq!(both(&limit), (IDLE_MAX, ms(3)));
        limit.worked_after(ms(2000));
        assert_eq!(both(&limit), (IDLE_MAX, ms(1500)));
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
    }
}
