//! The idle timeout of a downstream connection, in any HTTP version.

use crate::scheduling::wheel::Sleep;
use crate::server::downstream::Downstream;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// How long a connection may stay open before its first request: nginx's default.
pub(super) const UNUSED_MAX: Duration = Duration::from_secs(60);

/// Expires when a connection has had no request in progress for `timeout`.
pub(super) struct IdleTimer {
    timeout: Duration,
    deadline: Instant,
    /// The connection's request count when `deadline` was set.
    requests: u64,
    /// Moved only when it fires, so that a request costs no timer operation.
    timer: Option<Sleep>,
}

impl IdleTimer {
    pub(super) fn new(timeout: Duration) -> IdleTimer {
        IdleTimer { timeout, deadline: Instant::now() + timeout.min(UNUSED_MAX), requests: 0, timer: None }
    }

    /// Must be called by the connection's own task, after each time it polls the connection.
    pub(super) fn poll(&mut self, downstream: &Downstream, cx: &mut Context<'_>) -> Poll<()> {
        if downstream.is_busy() {
            return Poll::Pending;
        }
        let now = Instant::now();
        if std::mem::replace(&mut self.requests, downstream.requests_begun()) != self.requests {
            self.deadline = now + self.timeout;
        }
        if self.timer.as_ref().is_some_and(|timer| now < timer.deadline()) {
            return Poll::Pending;
        }
        if now < self.deadline {
            ready!(Pin::new(self.timer.insert(downstream.worker.wheel().sleep_until(self.deadline))).poll(cx));
        }
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    #[tokio::test(start_paused = true)]
    async fn an_unused_connection_gets_a_minute_and_a_used_one_the_idle_timeout() {
        for (timeout, is_used, expected) in [(75, false, 60), (75, true, 75), (20, false, 20)] {
            let downstream = Downstream::anybody();
            let began = Instant::now();
            let mut timer = IdleTimer::new(Duration::from_secs(timeout));
            if is_used {
                drop(downstream.begin());
            }
            poll_fn(|cx| timer.poll(&downstream, cx)).await;
            assert_eq!(began.elapsed().as_secs(), expected);
        }
    }
}
