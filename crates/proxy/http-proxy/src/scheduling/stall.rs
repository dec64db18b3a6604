//! A timeout that progress restarts.

use super::wheel::{Sleep, Wheel};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// Samples per timeout. Progress may cost a system call to measure, so it is sampled and not reported.
const SAMPLES: u8 = 10;

/// Expires up to a tenth of its timeout late.
pub(crate) struct StallTimer {
    sleep: Sleep,
    interval: Duration,
    last: Option<u64>,
    unchanged: u8,
}

impl StallTimer {
    pub(crate) fn new(wheel: &Wheel, timeout: Duration, progress: Option<u64>) -> StallTimer {
        let interval = timeout / u32::from(SAMPLES);
        StallTimer { sleep: wheel.sleep(interval), interval, last: progress, unchanged: 0 }
    }

    /// `progress` gives a number that changes whenever the peer does its part, or `None` while
    /// the wait is not the peer's fault.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, mut progress: impl FnMut() -> Option<u64>) -> Poll<()> {
        while self.unchanged < SAMPLES {
            ready!(Pin::new(&mut self.sleep).poll(cx));
            let now = progress();
            self.unchanged = if now.is_some() && now == self.last { self.unchanged + 1 } else { 0 };
            self.last = now;
            self.sleep.reset(Instant::now() + self.interval.max(super::wheel::TICK));
        }
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When a timer of 10 s expires, given the progress at each second.
    async fn expiry(progress: impl Fn(u64) -> Option<u64>) -> u64 {
        let wheel = Wheel::new();
        let began = Instant::now();
        tokio::spawn(wheel.clone().drive(runtime::alarm::Alarm::of_the_runtime()));
        let mut timer = StallTimer::new(&wheel, Duration::from_secs(10), progress(0));
        std::future::poll_fn(|cx| timer.poll(cx, || progress(began.elapsed().as_secs()))).await;
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn progress_and_our_own_delays_postpone_it() {
        assert_eq!(expiry(|_| Some(0)).await, 10);
        assert_eq!(expiry(|second| Some(second.min(35) / 7)).await, 45);
        assert_eq!(expiry(|second| (second >= 30).then_some(0)).await, 40);
    }
}
