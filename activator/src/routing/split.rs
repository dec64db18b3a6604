//! Smooth weighted round robin: shares are exact over one cycle, and spread evenly within it.

use parking_lot::Mutex;

/// How far each backend is behind its share.
pub(super) struct Split(Mutex<Box<[i64]>>);

impl Split {
    pub(super) fn new(backends: usize) -> Split {
        Split(Mutex::new(vec![0; backends].into()))
    }

    /// The index of the next backend; `None` if no weight is positive.
    pub(super) fn next(&self, mut weights: impl ExactSizeIterator<Item = u32>) -> Option<usize> {
        // One backend needs no state, and so no lock between workers.
        if weights.len() == 1 {
            return weights.position(|weight| weight > 0);
        }
        let mut credits = self.0.lock();
        let mut total = 0;
        let mut best = None::<usize>;
        for (index, weight) in weights.map(i64::from).enumerate().filter(|(_, weight)| *weight > 0) {
            credits[index] += weight;
            total += weight;
            best = best.filter(|best| credits[*best] >= credits[index]).or(Some(index));
        }
        credits[best?] -= total;
        best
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
