//! The requests that wait for a slot, in order of arrival, and how long they have waited.

use super::STEP_SECONDS;
use super::waits::Waits;
use std::collections::VecDeque;

/// Less than this is a rounding error rather than a request.
pub(super) const EPSILON: f64 = 1e-6;

#[derive(Debug, Default)]
pub(super) struct Queue {
    batches: VecDeque<Batch>,
    len: f64,
    waits: Waits,
}

/// Requests that arrived together and take the same time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch {
    /// The step of arrival.
    pub(super) arrived: u64,
    /// It may be a fraction of a request.
    pub(super) amount: f64,
    /// In steps.
    pub(super) duration: f64,
}

impl Queue {
    pub(super) fn len(&self) -> f64 {
        self.len
    }

    pub(super) fn oldest(&self) -> Option<Batch> {
        self.batches.front().copied()
    }

    pub(super) fn push(&mut self, batch: Batch) {
        self.waits.arrived += batch.amount;
        if batch.amount > 0.0 {
            self.batches.push_back(batch);
            self.len += batch.amount;
        }
    }

    /// Returns requests that have lost their pod. They count as old as the oldest.
    pub(super) fn put_back(&mut self, batch: Batch) {
        self.batches.push_front(Batch { arrived: self.oldest().unwrap_or(batch).arrived, ..batch });
        self.len += batch.amount;
    }

    /// Ends the wait of the oldest requests.
    pub(super) fn pop(&mut self, step: u64, mut amount: f64) {
        while let Some(batch) = self.batches.front_mut() {
            let taken = batch.amount.min(amount);
            if taken > EPSILON {
                self.waits.note((step - batch.arrived) as f64 * STEP_SECONDS, taken);
            }
            batch.amount -= taken;
            self.len -= taken;
            amount -= taken;
            if batch.amount > EPSILON {
                return;
            }
            self.batches.pop_front();
        }
        self.len = 0.0;
    }

    /// Rejects the requests that have waited `limit` steps, and the newest ones beyond `held_max`.
    pub(super) fn reject(&mut self, step: u64, limit: u64, held_max: f64) {
        while let Some(batch) = self.oldest().filter(|batch| step - batch.arrived >= limit) {
            self.waits.rejected += batch.amount;
            self.pop(step, batch.amount);
        }
        while let Some(newest) = self.batches.back_mut() {
            let excess = (self.len - held_max).clamp(0.0, newest.amount);
            newest.amount -= excess;
            self.len -= excess;
            self.waits.rejected += excess;
            if newest.amount > 0.0 {
                return;
            }
            self.batches.pop_back();
        }
    }

    /// Requests that still wait count with their wait so far.
    pub(super) fn finish(mut self, step: u64) -> Waits {
        self.pop(step, f64::INFINITY);
        self.waits
    }
}
