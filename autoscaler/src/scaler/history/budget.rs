//! The memory budget of all histories. When it is full, the longest histories lose their oldest
//! records.

use super::History;

/// The default budget.
pub(crate) const BYTES_MAX: usize = 64 << 20;

/// Trimming leaves 1/16 of the budget free, so that it runs rarely.
const HEADROOM_DIVISOR: usize = 16;

/// All sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    max: usize,
    used: usize,
    /// The usage above which the histories are trimmed. Each history keeps its newest record, and if those records
    /// alone do not fit, this threshold exceeds `max`.
    trim_above: usize,
}

impl Budget {
    pub(crate) fn new(max: usize) -> Budget {
        Budget { max, used: 0, trim_above: max }
    }

    /// Accounts for a history's change in size. Returns true if trimming is due.
    pub(crate) fn record_change(&mut self, before: usize, after: usize) -> bool {
        self.used = (self.used + after).saturating_sub(before);
        self.used > self.trim_above
    }

    /// Recounts the usage, and trims the longest histories if it exceeds the budget.
    pub(crate) fn trim<'a>(&mut self, histories: impl Iterator<Item = &'a mut History>) {
        let mut histories: Vec<&mut History> = histories.collect();
        let headroom = self.max / HEADROOM_DIVISOR;
        self.used = total_bytes(&histories);
        if self.used > self.max {
            let sizes = histories.iter().map(|history| history.bytes()).collect();
            let size_limit = size_limit(sizes, self.max - headroom);
            for history in &mut histories {
                if history.bytes() > size_limit {
                    history.shrink_to(size_limit);
                }
            }
            self.used = total_bytes(&histories);
        }
        self.trim_above = if self.used > self.max { self.used + headroom } else { self.max };
    }
}

fn total_bytes(histories: &[&mut History]) -> usize {
    histories.iter().map(|history| history.bytes()).sum()
}

/// Returns the size to which the largest histories must be cut, so that the total is within `max`.
///
/// The histories are visited from the smallest. Each keeps its size if it fits in an equal share of the bytes that are
/// left. The first share that is too small is the limit.
fn size_limit(mut sizes: Vec<usize>, max: usize) -> usize {
    sizes.sort_unstable();
    let mut bytes_left = max;
    let mut histories_left = sizes.len();
    for size in sizes {
        let equal_share = bytes_left / histories_left;
        if size > equal_share {
            return equal_share;
        }
        bytes_left -= size;
        histories_left -= 1;
    }
    usize::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_limit_caps_only_the_largest_histories() {
        assert_eq!(size_limit(vec![10, 1, 10], 21), usize::MAX);
        assert_eq!(size_limit(vec![10, 1, 10], 11), 5);
        assert_eq!(size_limit(vec![100, 3, 5], 20), 12);
        assert_eq!(size_limit(vec![4, 4], 0), 0);
        assert_eq!(size_limit(Vec::new(), 0), usize::MAX);
    }
}
