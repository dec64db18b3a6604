//! Counts what becomes of requests, from which the autoscaler learns the capacity of an app without a limit.

use model::moment::Moment;
use policy::scaling::capacity::Responses;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

#[derive(Debug)]
pub(crate) struct ResponseCounter {
    responded: AtomicU32,
    abandoned: AtomicU32,
    quickest_nanos: AtomicU64,
}

impl Default for ResponseCounter {
    fn default() -> ResponseCounter {
        ResponseCounter { responded: 0.into(), abandoned: 0.into(), quickest_nanos: u64::MAX.into() }
    }
}

impl ResponseCounter {
    /// Counts a response head other than a server error.
    #[inline]
    pub(crate) fn responded(&self, arrived: Moment, now: Moment) {
        self.responded.fetch_add(1, Ordering::Relaxed);
        let took = now.unix_nanos().abs_diff(arrived.unix_nanos());
        if took < self.quickest_nanos.load(Ordering::Relaxed) {
            self.quickest_nanos.fetch_min(took, Ordering::Relaxed);
        }
    }

    pub(crate) fn abandoned(&self) {
        self.abandoned.fetch_add(1, Ordering::Relaxed);
    }

    /// The counts since the last call.
    pub(crate) fn take(&self, arrived: u32) -> Responses {
        let quickest_micros = match self.quickest_nanos.swap(u64::MAX, Ordering::Relaxed) {
            u64::MAX => 0,
            nanos => u32::try_from(nanos.div_ceil(1000)).unwrap_or(u32::MAX),
        };
        let responded = self.responded.swap(0, Ordering::Relaxed);
        Responses { arrived, responded, abandoned: self.abandoned.swap(0, Ordering::Relaxed), quickest_micros }
    }
}
