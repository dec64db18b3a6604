//! Reads a profile of callgrind that has the address of each instruction.

use std::collections::{HashMap, HashSet};

const LINE_BYTES: u64 = 64;
/// Functions are aligned to 16 bytes, so any edit may shift the hot ones by one of these. That alone moves a small count
/// by 6 %, so the count is the mean over all of them.
const SHIFTS: [u64; 4] = [0, 16, 32, 48];

/// What one request takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    /// Those in user space.
    pub instructions: u64,
    /// The cache lines whose code runs for most requests. Below saturation each of them is a miss.
    pub lines: u64,
}

impl Counts {
    /// `None` if the profile has no total.
    pub(super) fn of(profile: &str, requests: u64) -> Option<Counts> {
        let total: u64 = profile.lines().find_map(|line| line.strip_prefix("totals: ")?.trim().parse().ok())?;
        let mut runs = HashMap::<_, u64>::new();
        let mut object = "";
        let mut follows_call = false;
        for line in profile.lines() {
            object = line.strip_prefix("ob=").unwrap_or(object);
            // The line after a call has the cost of all that was called.
            if !follows_call && let Some((address, count)) = instruction(line) {
                *runs.entry((object, address)).or_default() += count;
            }
            follows_call = line.starts_with("calls=");
        }
        runs.retain(|_, count| *count > requests / 2);
        let lines_at = |shift| {
            let lines = runs.keys().map(|(object, address)| (object, (address + shift) / LINE_BYTES));
            lines.collect::<HashSet<_>>().len()
        };
        let lines = SHIFTS.into_iter().map(lines_at).sum::<usize>().div_ceil(SHIFTS.len());
        Some(Counts { instructions: total / requests, lines: lines as u64 })
    }
}

/// Reads `0xADDRESS SOURCE_LINE COUNT`.
fn instruction(line: &str) -> Option<(u64, u64)> {
    let mut words = line.strip_prefix("0x")?.split(' ');
    Some((u64::from_str_radix(words.next()?, 16).ok()?, words.nth(1)?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_counts_once_if_its_own_code_runs_for_most_requests() {
        let profile = "ob=proxy\nfn=a\n0x1000 0 10\n0x100f 0 10\n0x1040 0 5\n0x2000 0 1\ncalls=1 0x40 0\n0x2000 0 900\n\
            fn=b\n0x3000 0 3\nfn=b'2\n0x3000 0 3\nob=libc\n0x1000 0 10\n\ntotals: 420\n";
        assert_eq!(Counts::of(profile, 10), Some(Counts { instructions: 42, lines: 3 }));
        assert_eq!(Counts::of("0x1000 0 10", 10), None);
    }

    #[test]
    fn the_same_code_has_the_same_count_wherever_it_is_linked() {
        for start in (0x1000..0x1100).step_by(16) {
            let code = String::from_iter([0, 40, 400, 440].map(|offset| format!("{:#x} 0 1\n", start + offset)));
            assert_eq!(Counts::of(&format!("{code}totals: 4"), 1).unwrap().lines, 3, "at {start:#x}");
        }
    }
}
