//! A timer for work that recurs on a thread that serves requests. It also resolves less than a millisecond.
//!
//! - While any of Tokio's timers is pending, the kernel sets and cancels one of its own at each wait for a socket.
//!   Below saturation, that is some 3 % of a request's CPU time.
//! - Tokio's timers wake twice for a deadline more than 64 ms away. That would double the wake-ups of an idle sidecar,
//!   and a node may run hundreds.

use rustix::io::read;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use std::os::fd::OwnedFd;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// A timerfd, or the runtime's timer if none can be created.
pub struct Alarm {
    timer: Option<AsyncFd<OwnedFd>>,
}

impl Alarm {
    /// Not set.
    #[expect(deprecated, reason = "what stands in for it is unsafe; an `OwnedFd` is what the old one is sound for")]
    pub fn new() -> Alarm {
        let made = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC).ok();
        Alarm { timer: made.and_then(|timer| AsyncFd::with_interest(timer, Interest::READABLE).ok()) }
    }

    /// Uses the runtime's timer, which follows paused time in tests.
    pub fn of_the_runtime() -> Alarm {
        Alarm { timer: None }
    }

    /// Ready after `span`.
    pub async fn after(&self, span: Duration) {
        let Some(timer) = self.timer.as_ref().filter(|timer| set(timer.get_ref(), span)) else {
            return tokio::time::sleep(span).await;
        };
        loop {
            let Ok(mut ready) = timer.readable().await else { return tokio::time::sleep(span).await };
            let mut expirations = [0_u8; 8];
            match ready.try_io(|timer| Ok(read(timer.get_ref(), &mut expirations)?)) {
                Ok(_) => return,
                // Stale readiness from before the timer was reset.
                Err(_would_block) => {}
            }
        }
    }
}

impl Default for Alarm {
    fn default() -> Self {
        Alarm::new()
    }
}

/// Zero would disarm the timer, so it becomes the shortest duration.
fn set(timer: &OwnedFd, span: Duration) -> bool {
    let span = span.max(Duration::from_nanos(1));
    let Ok(seconds) = i64::try_from(span.as_secs()) else { return false };
    let once = Timespec { tv_sec: 0, tv_nsec: 0 };
    let value = Timespec { tv_sec: seconds, tv_nsec: span.subsec_nanos().into() };
    timerfd_settime(timer, TimerfdTimerFlags::empty(), &Itimerspec { it_interval: once, it_value: value }).is_ok()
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
    async fn it_wakes_after_its_time_each_time_and_can_be_set_anew() {
        let alarm = Alarm::new();
        assert!(timeout(Duration::from_millis(20), alarm.after(HOUR)).await.is_err());
        let left = timerfd_gettime(alarm.timer.as_ref().unwrap().get_ref()).unwrap().it_value;
        assert!((HOUR - TIMEOUT..HOUR).contains(&Duration::try_from(left).unwrap()), "{left:?}");
        for span in [30, 0, 5, 80].map(Duration::from_millis) {
            let began = Instant::now();
            timeout(TIMEOUT, alarm.after(span)).await.unwrap();
            assert!(began.elapsed() >= span, "{span:?}");
        }
    }

    #[tokio::test]
    async fn a_cancelled_wait_does_not_shorten_the_next() {
        let alarm = Alarm::new();
        // This timer expires after its wait was cancelled.
        tokio::select! {
            biased;
            () = alarm.after(Duration::from_millis(1)) => {}
            () = std::future::ready(()) => {}
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
        let began = Instant::now();
        alarm.after(Duration::from_millis(50)).await;
        assert!(began.elapsed() >= Duration::from_millis(50));
    }
}
