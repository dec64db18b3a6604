//! Splits a rule's requests between its backends by smooth weighted round robin.
//!
//! For each request, every backend earns its weight as credit. The backend with the most credit gets the request, and
//! pays the sum of all weights for it. The shares are exact over one cycle, and spread evenly within it.

use parking_lot::Mutex;

pub(super) struct Split {
    /// Each backend's credit, which says how far the backend is behind its share.
    credits: Mutex<Box<[i64]>>,
}

impl Split {
    pub(super) fn new(backends: usize) -> Split {
        Split { credits: Mutex::new(vec![0; backends].into()) }
    }

    /// Returns the index of the next backend, or `None` if no weight is positive.
    pub(super) fn next(&self, mut weights: impl ExactSizeIterator<Item = u32>) -> Option<usize> {
        // A single backend needs no state, so the worker threads need not share a lock.
        if weights.len() == 1 {
            return weights.position(|weight| weight > 0);
        }
        let mut credits = self.credits.lock();
        let mut total_weight = 0;
        let mut chosen = None::<usize>;
        for (index, weight) in weights.map(i64::from).enumerate() {
            if weight == 0 {
                continue;
            }
            credits[index] += weight;
            total_weight += weight;
            if chosen.is_none_or(|chosen| credits[index] > credits[chosen]) {
                chosen = Some(index);
            }
        }
        credits[chosen?] -= total_weight;
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_backend_stays_less_than_two_requests_from_its_share() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..200 {
            let weights: Vec<u32> = (0..random.usize(0..5)).map(|_| random.u32(0..3) * random.u32(1..50)).collect();
            let split = Split::new(weights.len());
            let total = weights.iter().sum::<u32>();
            let mut counts = vec![0_u32; weights.len()];
            for sent in 1..=total {
                counts[split.next(weights.iter().copied()).unwrap()] += 1;
                for (count, weight) in counts.iter().zip(&weights) {
                    assert!((count * total).abs_diff(sent * weight) < 2 * total, "{weights:?}: {counts:?}");
                }
            }
            assert_eq!(counts, weights);
            assert_eq!(split.next(weights.iter().copied()).is_some(), total > 0);
        }
    }
}
