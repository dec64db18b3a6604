//! Counts the requests that got a response and those that were abandoned. From these counts the autoscaler learns the
//! capacity of an app without a concurrency limit.

use model::moment::Moment;
use policy::scaling::capacity::Responses;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

#[derive(Debug)]
pub(crate) struct ResponseCounter {
    responded: AtomicU32,
    abandoned: AtomicU32,
    /// The shortest response time in nanoseconds, or `u64::MAX` if there was no response.
    quickest_nanos: AtomicU64,
}

impl Default for ResponseCounter {
    fn default() -> ResponseCounter {
        ResponseCounter { responded: 0.into(), abandoned: 0.into(), quickest_nanos: u64::MAX.into() }
    }
}

impl ResponseCounter {
    /// Counts the response, whose head came at `now`, to a request that was sent at `sent`. The caller leaves out
    /// server errors.
    #[inline]
    pub(crate) fn count_response(&self, sent: Moment, now: Moment) {
        self.responded.fetch_add(1, Ordering::Relaxed);
        let nanos = now.unix_nanos().abs_diff(sent.unix_nanos());
        // Most responses set no new minimum, and a load is cheaper than a write.
        if nanos < self.quickest_nanos.load(Ordering::Relaxed) {
            self.quickest_nanos.fetch_min(nanos, Ordering::Relaxed);
        }
    }

    pub(crate) fn count_abandoned(&self) {
        self.abandoned.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the counts since the last call, and resets them. `arrived` is the number of requests in that time.
    /// The quickest response time is reported as 0 if there was no response.
    pub(crate) fn take(&self, arrived: u32) -> Responses {
        let quickest_micros = match self.quickest_nanos.swap(u64::MAX, Ordering::Relaxed) {
            u64::MAX => 0,
            nanos => u32::try_from(nanos.div_ceil(1000)).unwrap_or(u32::MAX),
        };
        let responded = self.responded.swap(0, Ordering::Relaxed);
        let abandoned = self.abandoned.swap(0, Ordering::Relaxed);
        Responses { arrived, responded, abandoned, quickest_micros }
    }
}
