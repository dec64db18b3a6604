//! Counts single requests by the second in which they arrived. They may come in any order, and the
//! counts take memory only for the time that they span.

use super::Error;
use super::durations::Durations;
use crate::load::{Profile, SECONDS_MAX, Unit};
use crate::text;
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Arrivals {
    /// The Unix time of the first count.
    first: i64,
    counts: VecDeque<u32>,
    /// The Unix time of the last second that a request is known to last into.
    last_open: Option<i64>,
    durations: Durations,
}

impl Arrivals {
    /// `at` is in milliseconds, and `duration` in seconds.
    pub(super) fn add(&mut self, line: u64, at: i64, duration: Option<f64>) -> Result<(), Error> {
        let second = at.div_euclid(1000);
        if self.counts.is_empty() {
            self.first = second;
        }
        let first = self.first.min(second);
        let end = (self.first + self.counts.len() as i64).max(second + 1);
        if end - first > SECONDS_MAX as i64 {
            let days = (end - first).unsigned_abs().div_ceil(86_400);
            return Err(Error::at(line, format!("with this row the requests span {days} days; the limit is 31")));
        }
        (first..self.first).for_each(|_| self.counts.push_front(0));
        self.counts.resize((end - first) as usize, 0);
        self.first = first;
        let count = &mut self.counts[(second - first) as usize];
        *count = count.saturating_add(1);
        if let Some(duration) = duration {
            self.durations.add(at, duration);
            self.last_open = self.last_open.max(Some(second + duration as i64));
        }
        Ok(())
    }

    pub(super) fn seconds(&self) -> usize {
        self.counts.len()
    }

    /// `source` completes "Read 5 requests from".
    pub(super) fn finish(mut self, source: &str) -> Result<Profile, Error> {
        if self.counts.is_empty() {
            return Err(Error::new("found no requests"));
        }
        // A connection may stay open long after the last arrival, and its pod with it.
        let open = self.last_open.map_or(0, |last| (last + 1 - self.first) as usize);
        self.counts.resize(open.min(SECONDS_MAX).max(self.counts.len()), 0);
        let total: u64 = self.counts.iter().copied().map(u64::from).sum();
        let span = text::duration(Duration::from_secs(self.counts.len() as u64));
        let mut notes = vec![format!("Read {total} requests from {source}, over {span}.")];
        // The model's range, in whole milliseconds.
        let mean =
            self.durations.mean().map(|mean| Duration::from_millis((mean * 1e3).round().clamp(1.0, 3.6e6) as u64));
        if let Some(mean) = mean {
            let kept = match self.durations.is_sampled() {
                true => "a random sample stands for them",
                false => "each keeps its own",
            };
            notes.push(format!(
                "Their mean duration is {}; {kept}, unless request-duration is set.",
                text::duration(mean)
            ));
        }
        let durations = self.durations.finish(self.first).into();
        let values = self.counts.into_iter().map(f64::from).collect();
        Ok(Profile { request_duration: mean, durations, notes, ..Profile::new(values, Unit::Rps) })
    }
}
