//! Subsets of a list of pods, as bits by position.
//!
//! A change and a count take one step. A search takes one step for 64 pods, and ends at its first match.

const WORD_BITS: usize = u64::BITS as usize;

/// `N` subsets of one list. A pod's *memberships* have one bit for each subset, the first subset in the lowest.
#[derive(Debug)]
pub(super) struct Subsets<const N: usize> {
    counts: [u32; N],
    words: Vec<[u64; N]>,
}

/// One of the [`Subsets`].
#[derive(Clone, Copy)]
pub(super) struct Subset<'a, const N: usize> {
    all: &'a Subsets<N>,
    index: usize,
}

impl<const N: usize> Default for Subsets<N> {
    fn default() -> Self {
        Subsets { counts: [0; N], words: Vec::new() }
    }
}

impl<const N: usize> Subsets<N> {
    pub(super) fn get(&self, index: usize) -> Subset<'_, N> {
        Subset { all: self, index }
    }

    /// Changes the memberships of the pod at `position`, which were `old`.
    pub(super) fn update(&mut self, position: usize, old: u8, new: u8) {
        let word = position / WORD_BITS;
        if word >= self.words.len() {
            self.words.resize(word + 1, [0; N]);
        }
        let mut changed = old ^ new;
        while changed != 0 {
            let index = changed.trailing_zeros() as usize;
            self.words[word][index] ^= 1 << (position % WORD_BITS);
            let has_joined = new & (1 << index) != 0;
            self.counts[index] = if has_joined { self.counts[index] + 1 } else { self.counts[index] - 1 };
            changed &= changed - 1;
        }
    }
}

impl<const N: usize> Subset<'_, N> {
    pub(super) fn len(self) -> usize {
        self.all.counts[self.index] as usize
    }

    pub(super) fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns the first position in the subset that is not below `start`.
    pub(super) fn first_from(self, start: usize) -> Option<usize> {
        let mut wanted = u64::MAX << (start % WORD_BITS);
        for (word, bits) in self.all.words.iter().enumerate().skip(start / WORD_BITS) {
            let found = bits[self.index] & wanted;
            if found != 0 {
                return Some(word * WORD_BITS + found.trailing_zeros() as usize);
            }
            wanted = u64::MAX;
        }
        None
    }

    /// Returns the position of the subset's `n`th pod, counting from 0.
    pub(super) fn nth(self, mut n: usize) -> Option<usize> {
        for (word, bits) in self.all.words.iter().enumerate() {
            let mut bits = bits[self.index];
            let count = bits.count_ones() as usize;
            if n < count {
                for _ in 0..n {
                    bits &= bits - 1;
                }
                return Some(word * WORD_BITS + bits.trailing_zeros() as usize);
            }
            n -= count;
        }
        None
    }

    pub(super) fn positions(self) -> impl Iterator<Item = usize> {
        std::iter::successors(self.first_from(0), move |last| self.first_from(last + 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_search_agrees_with_a_scan_of_the_list() {
        for seed in 0..20 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut memberships = vec![0; random.usize(1..300)];
            let mut subsets = Subsets::<3>::default();
            for _ in 0..300 {
                let position = random.usize(..memberships.len());
                let new = random.u8(..8);
                subsets.update(position, std::mem::replace(&mut memberships[position], new), new);
                let index = random.usize(..3);
                let subset = subsets.get(index);
                let expected = Vec::from_iter((0..memberships.len()).filter(|at| memberships[*at] & (1 << index) != 0));
                assert_eq!((subset.len(), &Vec::from_iter(subset.positions())), (expected.len(), &expected));
                let n = random.usize(..=expected.len());
                assert_eq!(subset.nth(n), expected.get(n).copied(), "seed {seed}");
                assert_eq!(subset.first_from(position), expected.into_iter().find(|at| *at >= position), "seed {seed}");
            }
        }
    }
}
