//! The memory budget of all histories. When it is full, the longest histories lose their oldest
//! records.

use super::History;

/// The default budget.
pub(crate) const BYTES_MAX: usize = 64 << 20;

/// Trimming frees an extra 1/16 of the budget, so that it runs rarely.
const SHARE: usize = 16;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    max: usize,
    used: usize,
    /// The usage that triggers trimming. It exceeds `max` when the newest records, which always stay, do not fit.
    bound: usize,
}

impl Budget {
    pub(crate) fn new(max: usize) -> Budget {
        Budget { max, used: 0, bound: max }
    }

    /// Accounts for a history's change in size. Returns true if trimming is due.
    pub(crate) fn changed(&mut self, before: usize, after: usize) -> bool {
        self.used = (self.used + after).saturating_sub(before);
        self.used > self.bound
    }

    /// Recounts the usage, and trims the longest histories if it exceeds the budget.
    pub(crate) fn trim<'a>(&mut self, all: impl Iterator<Item = &'a mut History>) {
        let mut all: Vec<&mut History> = all.collect();
        self.used = all.iter().map(|history| history.bytes()).sum();
        if self.used > self.max {
            let level = level(all.iter().map(|history| history.bytes()).collect(), self.max - self.max / SHARE);
            all.iter_mut().filter(|history| history.bytes() > level).for_each(|history| history.shrink_to(level));
            self.used = all.iter().map(|history| history.bytes()).sum();
        }
        self.bound = if self.used > self.max { self.used + self.max / SHARE } else { self.max };
    }
}

/// The largest size per history that keeps the total within `max`. Smaller histories are unaffected.
fn level(mut bytes: Vec<usize>, max: usize) -> usize {
    bytes.sort_unstable();
    let mut left = max;
    let mut others = bytes.len();
    for bytes in bytes {
        let each = left / others;
        if bytes > each {
            return each;
        }
        left -= bytes;
        others -= 1;
    }
    usize::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_level_caps_only_the_largest_histories() {
        assert_eq!(level(vec![10, 1, 10], 21), usize::MAX);
        assert_eq!(level(vec![10, 1, 10], 11), 5);
        assert_eq!(level(vec![100, 3, 5], 20), 12);
        assert_eq!(level(vec![4, 4], 0), 0);
        assert_eq!(level(Vec::new(), 0), usize::MAX);
    }
}
