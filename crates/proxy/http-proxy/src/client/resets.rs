//! Remembers that a server has dropped a request on a reused connection.
//!
//! Such a server closes connections at moments that no idle timeout predicts, as a recycled worker does. A request
//! that cannot be retried is then safer on a new connection.

use std::time::Duration;
use tokio::time::Instant;

/// How long such requests avoid reused connections.
const PERIOD: Duration = Duration::from_secs(60);
/// New connections in one period. Each keeps a local port in TIME_WAIT for a minute, and Linux has about 28,000.
const CONNECTIONS_MAX: u32 = 4000;

#[derive(Default)]
pub(super) struct Resets(Option<Period>);

struct Period {
    end: Instant,
    connections_left: u32,
}

impl Resets {
    /// Starts a period, unless one is running.
    pub(super) fn record(&mut self, now: Instant) {
        if self.0.as_ref().is_none_or(|period| period.end <= now) {
            self.0 = Some(Period { end: now + PERIOD, connections_left: CONNECTIONS_MAX });
        }
    }

    /// True if a request that cannot be retried is to use a new connection, which this call counts.
    pub(super) fn take_new_connection(&mut self, now: Instant) -> bool {
        let Some(period) = self.0.as_mut().filter(|period| period.connections_left > 0 && now < period.end) else {
            return false;
        };
        period.connections_left -= 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reset_stops_reuse_for_a_bounded_time_and_number_of_connections() {
        let now = Instant::now();
        let mut resets = Resets::default();
        assert!(!resets.take_new_connection(now));
        resets.record(now);
        assert!(!resets.take_new_connection(now + PERIOD));
        assert!((0..CONNECTIONS_MAX).all(|_| resets.take_new_connection(now)));
        resets.record(now + PERIOD / 2);
        assert!(!resets.take_new_connection(now + PERIOD / 2), "the period's connections are used up");
        resets.record(now + PERIOD);
        assert!(resets.take_new_connection(now + PERIOD));
    }
}
