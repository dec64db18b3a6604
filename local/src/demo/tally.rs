//! Counts each request once, as completed or lost.

use hdrhistogram::Histogram;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Shared by the load generator and the screen.
#[derive(Debug)]
pub(crate) struct Tally {
    counts: Mutex<Counts>,
}

/// The counts at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Counts {
    pub(crate) sent: u64,
    /// Requests with a complete 2xx response.
    pub(crate) completed: u64,
    /// Lost requests, by cause.
    pub(crate) lost: BTreeMap<String, u64>,
    pub(crate) last_response: Option<Instant>,
    /// The highest `x-zeroscale-cold-start` of any response.
    pub(crate) cold_start: Option<Duration>,
    latency: Histogram<u64>,
}

/// Measured from the scheduled send time, to avoid coordinated omission.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Latency {
    pub(crate) p50: Duration,
    pub(crate) p99: Duration,
    pub(crate) max: Duration,
}

/// The histogram's upper bound: two minutes.
const LATENCY_MAX_MICROS: u64 = 120_000_000;

impl Tally {
    pub(crate) fn new() -> anyhow::Result<Tally> {
        let counts = Counts {
            sent: 0,
            completed: 0,
            lost: BTreeMap::new(),
            last_response: None,
            cold_start: None,
            latency: Histogram::new_with_bounds(1, LATENCY_MAX_MICROS, 3)?,
        };
        Ok(Tally { counts: Mutex::new(counts) })
    }

    pub(crate) fn send(&self) {
        self.counts().sent += 1;
    }

    /// Records the response to a request that was scheduled for `due`.
    pub(crate) fn complete(&self, due: Instant, cold_start: Option<Duration>) {
        let now = Instant::now();
        let mut counts = self.counts();
        counts.completed += 1;
        counts.last_response = Some(now);
        counts.cold_start = counts.cold_start.max(cold_start);
        let micros = u64::try_from(now.saturating_duration_since(due).as_micros()).unwrap_or(u64::MAX);
        counts.latency.saturating_record(micros);
    }

    pub(crate) fn lose(&self, why: String) {
        *self.counts().lost.entry(why).or_default() += 1;
    }

    pub(crate) fn read(&self) -> Counts {
        self.counts().clone()
    }

    // The counts stay valid even if a thread panicked while holding the lock.
    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Counts {
    pub(crate) fn losses(&self) -> u64 {
        self.lost.values().sum()
    }

    pub(crate) fn latency(&self) -> Latency {
        let of = |micros| Duration::from_micros(micros);
        Latency {
            p50: of(self.latency.value_at_quantile(0.5)),
            p99: of(self.latency.value_at_quantile(0.99)),
            max: of(self.latency.max()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latency_counts_from_when_the_request_was_due() {
        let tally = Tally::new().unwrap();
        let late = Instant::now().checked_sub(Duration::from_secs(2)).unwrap();
        tally.send();
        tally.complete(late, Some(Duration::from_millis(170)));
        tally.complete(Instant::now(), Some(Duration::from_millis(9)));
        tally.lose("503".to_owned());
        let counts = tally.read();
        assert!(counts.latency().max >= Duration::from_secs(2));
        assert_eq!((counts.completed, counts.losses()), (2, 1));
        assert_eq!(counts.cold_start, Some(Duration::from_millis(170)));
    }
}
