//! What became of the requests, and how long they waited.

use super::queue::EPSILON;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Waits {
    pub(super) arrived: f64,
    pub(super) rejected: f64,
    /// The requests that waited for each number of milliseconds.
    histogram: BTreeMap<u64, f64>,
}

impl Waits {
    pub(super) fn note(&mut self, seconds: f64, requests: f64) {
        *self.histogram.entry((seconds * 1e3).round() as u64).or_default() += requests;
    }

    /// The requests that waited at all.
    pub(super) fn waited(&self) -> f64 {
        self.histogram.range(1..).map(|(_, requests)| requests).sum()
    }

    pub(super) fn total(&self) -> f64 {
        self.by_seconds().map(|(seconds, requests)| seconds * requests).sum()
    }

    pub(super) fn mean(&self) -> f64 {
        self.total() / self.accepted().max(EPSILON)
    }

    pub(super) fn p99(&self) -> f64 {
        let needed = self.accepted() * 0.99;
        let mut counted = 0.0;
        let found = self.by_seconds().find(|(_, requests)| {
            counted += requests;
            counted >= needed
        });
        found.map_or(0.0, |(seconds, _)| seconds)
    }

    pub(super) fn max(&self) -> f64 {
        self.by_seconds().next_back().map_or(0.0, |(seconds, _)| seconds)
    }

    fn accepted(&self) -> f64 {
        self.histogram.values().sum()
    }

    fn by_seconds(&self) -> impl DoubleEndedIterator<Item = (f64, f64)> {
        self.histogram.iter().map(|(millis, requests)| (*millis as f64 / 1e3, *requests))
    }
}
