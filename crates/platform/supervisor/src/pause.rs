//! Sleeps shorter than tokio's 1 ms timer resolution, because the probe interval adds to every
//! cold start.

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use std::io;
use std::time::Duration;
use tokio::net::unix::pipe::Receiver;

/// A timerfd, with tokio's timer as the fallback.
pub(super) struct Pause {
    timer: Option<Receiver>,
}

impl Pause {
    pub(super) fn new() -> Pause {
        Pause { timer: timer().ok() }
    }

    pub(super) async fn wait(&self, span: Duration) {
        if span.is_zero() {
            return tokio::task::yield_now().await;
        }
        if self.wait_timerfd(span).await.is_none() {
            tokio::time::sleep(span).await;
        }
    }

    /// Returns `None` if the timerfd is missing or fails.
    async fn wait_timerfd(&self, span: Duration) -> Option<()> {
        let timer = self.timer.as_ref()?;
        let never = Timespec { tv_sec: 0, tv_nsec: 0 };
        let once = Timespec { tv_sec: i64::try_from(span.as_secs()).ok()?, tv_nsec: span.subsec_nanos().into() };
        let setting = Itimerspec { it_interval: never, it_value: once };
        timerfd_settime(timer, TimerfdTimerFlags::empty(), &setting).ok()?;
        loop {
            timer.readable().await.ok()?;
            match timer.try_read(&mut [0; 8]) {
                Ok(_) => return Some(()),
                // The readiness was stale, because the timer was rearmed.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(_) => return None,
            }
        }
    }
}

fn timer() -> io::Result<Receiver> {
    let timer = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
    // tokio treats the timer as a pipe, because its type for arbitrary descriptors needs unsafe code.
    Receiver::from_owned_fd_unchecked(timer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::time::timerfd_gettime;
    use std::time::Instant;
    use tokio::time::timeout;

    /// The guard against hanging.
    const TIMEOUT: Duration = Duration::from_secs(60);
    const HOUR: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn each_wait_lasts_its_duration() {
        for pause in [Pause::new(), Pause { timer: None }] {
            for span in [0, 300, 5_000, 20_000].map(Duration::from_micros) {
                let began = Instant::now();
                timeout(TIMEOUT, pause.wait(span)).await.unwrap();
                assert!(began.elapsed() >= span, "{span:?}");
            }
        }
        // The kernel's timer shows that a wait is no longer than asked.
        let pause = Pause::new();
        assert!(timeout(Duration::from_millis(5), pause.wait(HOUR)).await.is_err());
        let left = timerfd_gettime(pause.timer.as_ref().unwrap()).unwrap().it_value;
        assert!((HOUR - TIMEOUT..HOUR).contains(&Duration::try_from(left).unwrap()), "{left:?}");
    }

    #[tokio::test]
    async fn a_cancelled_wait_does_not_shorten_the_next() {
        let pause = Pause::new();
        let left = timeout(Duration::from_millis(5), pause.wait(HOUR));
        assert!(left.await.is_err());
        // This timer expires after its wait was cancelled.
        tokio::select! {
            biased;
            () = pause.wait(Duration::from_millis(1)) => {}
            () = std::future::ready(()) => {}
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
        let began = Instant::now();
        pause.wait(Duration::from_millis(50)).await;
        assert!(began.elapsed() >= Duration::from_millis(50));
    }
}
