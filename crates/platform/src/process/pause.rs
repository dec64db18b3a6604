//! Sleeps shorter than tokio's 1 ms timer resolution, because the probe interval adds to every
//! cold start.

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use std::io;
use std::time::Duration;
use tokio::net::unix::pipe::Receiver;

/// A timer of the kernel; where there is none to be had, the runtime's.
pub(super) struct Pause {
    timer: Option<Receiver>,
}

impl Pause {
    pub(super) fn new() -> Pause {
        Pause { timer: timer().ok() }
    }

    /// Ready after `span`.
    pub(super) async fn wait(&self, span: Duration) {
        if span.is_zero() {
            return tokio::task::yield_now().await;
        }
        if self.rings(span).await.is_none() {
            tokio::time::sleep(span).await;
        }
    }

    /// `None` when the timer is of no use.
    async fn rings(&self, span: Duration) -> Option<()> {
        let timer = self.timer.as_ref()?;
        let never = Timespec { tv_sec: 0, tv_nsec: 0 };
        let once = Timespec { tv_sec: i64::try_from(span.as_secs()).ok()?, tv_nsec: span.subsec_nanos().into() };
        let setting = Itimerspec { it_interval: never, it_value: once };
        timerfd_settime(timer, TimerfdTimerFlags::empty(), &setting).ok()?;
        loop {
            timer.readable().await.ok()?;
            match timer.try_read(&mut [0; 8]) {
                Ok(_) => return Some(()),
                // It had been set anew.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(_) => return None,
            }
        }
    }
}

fn timer() -> io::Result<Receiver> {
    let timer = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
    // To the runtime it is a pipe: bytes that come. Its type for any descriptor
    // cannot be made in safe code.
    Receiver::from_owned_fd_unchecked(timer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;

    #[tokio::test]
    async fn it_ends_after_its_time_each_time() {
        for pause in [Pause::new(), Pause { timer: None }] {
            for micros in [0, 300, 5_000, 20_000] {
                let began = Instant::now();
                pause.wait(Duration::from_micros(micros)).await;
                let took = began.elapsed();
                assert!((micros..micros + 500_000).contains(&(took.as_micros() as u64)), "{micros}: {took:?}");
            }
        }
    }

    #[tokio::test]
    async fn one_that_was_left_does_not_cut_the_next_one_short() {
        let pause = Pause::new();
        let left = tokio::time::timeout(Duration::from_millis(5), pause.wait(Duration::from_secs(60)));
        assert!(left.await.is_err());
        // This one rings unheard.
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
