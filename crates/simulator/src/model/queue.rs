//! The requests that wait for a slot, in order of arrival, and how long they have waited.

use std::collections::VecDeque;

/// Less than this is a rounding error rather than a request.
pub(super) const EPSILON: f64 = 1e-6;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The step of arrival and the amount, which may be a fraction of a request.
    batches: VecDeque<(u64, f64)>,
    len: f64,
    waits: Waits,
}

/// What became of the requests.
#[derive(Debug, Default)]
pub(super) struct Waits {
    pub(super) arrived: f64,
    pub(super) rejected: f64,
    /// The requests that waited for each number of steps.
    pub(super) histogram: Vec<f64>,
}

impl Queue {
    pub(super) fn len(&self) -> f64 {
        self.len
    }

    pub(super) fn push(&mut self, step: u64, amount: f64) {
        self.waits.arrived += amount;
        if amount > 0.0 {
            self.batches.push_back((step, amount));
            self.len += amount;
        }
    }

    /// Returns requests that have lost their pod.
    pub(super) fn put_back(&mut self, step: u64, amount: f64) {
        self.batches.push_front((self.batches.front().map_or(step, |(oldest, _)| *oldest), amount));
        self.len += amount;
    }

    /// Ends the wait of the oldest requests.
    pub(super) fn pop(&mut self, step: u64, mut amount: f64) {
        while let Some((arrived, left)) = self.batches.front_mut() {
            let taken = left.min(amount);
            if taken > EPSILON {
                let waited = (step - *arrived) as usize;
                if self.waits.histogram.len() <= waited {
                    self.waits.histogram.resize(waited + 1, 0.0);
                }
                self.waits.histogram[waited] += taken;
            }
            (*left, self.len, amount) = (*left - taken, self.len - taken, amount - taken);
            if *left > EPSILON {
                return;
            }
            self.batches.pop_front();
        }
        self.len = 0.0;
    }

    /// Rejects the requests that have waited `limit` steps, and the newest ones beyond `held_max`.
    pub(super) fn reject(&mut self, step: u64, limit: u64, held_max: f64) {
        while let Some(&(_, amount)) = self.batches.front().filter(|(arrived, _)| step - arrived >= limit) {
            self.waits.rejected += amount;
            self.pop(step, amount);
        }
        if let Some((_, newest)) = self.batches.back_mut() {
            let excess = (self.len - held_max).clamp(0.0, *newest);
            (*newest, self.len, self.waits.rejected) =
                (*newest - excess, self.len - excess, self.waits.rejected + excess);
        }
    }

    /// Requests that still wait count with their wait so far.
    pub(super) fn finish(mut self, step: u64) -> Waits {
        self.pop(step, f64::INFINITY);
        self.waits
    }
}
