//! The lines that wait for the rate limit. The oldest give way, because the end of a burst often explains it.

/// What is kept, rounded up to a whole line. It has room for a long stack trace.
const BYTES_MAX: usize = 32 << 10;

#[derive(Default)]
pub(super) struct Backlog {
    /// Each line ends with a line feed. A flood of short lines would spend its time on an allocation for each.
    lines: Vec<u8>,
    dropped: usize,
}

impl Backlog {
    pub(super) fn push(&mut self, line: &[u8]) {
        self.lines.extend_from_slice(line);
        self.lines.push(b'\n');
    }

    /// Takes out the oldest lines, up to the first that is not allowed.
    pub(super) fn pass_while(&mut self, mut is_allowed: impl FnMut(&[u8]) -> bool, mut pass: impl FnMut(&[u8])) {
        let mut passed = 0;
        for ended in self.lines.split_inclusive(|byte| *byte == b'\n') {
            let line = &ended[..ended.len() - 1];
            if !is_allowed(line) {
                break;
            }
            pass(line);
            passed += ended.len();
        }
        self.lines.drain(..passed);
    }

    /// Drops and counts the oldest lines beyond the bound.
    pub(super) fn trim(&mut self) {
        let excess = &self.lines[..self.lines.len().saturating_sub(BYTES_MAX)];
        let Some(end) = excess.iter().rposition(|byte| *byte == b'\n') else { return };
        self.dropped += self.lines.drain(..=end).filter(|byte| *byte == b'\n').count();
    }

    pub(super) fn has_lines(&self) -> bool {
        !self.lines.is_empty()
    }

    pub(super) fn has_dropped(&self) -> bool {
        self.dropped > 0
    }

    pub(super) fn take_dropped(&mut self) -> usize {
        std::mem::take(&mut self.dropped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_kept_whole_or_counted_and_the_last_is_always_kept() {
        for length in [0, 1, 99, BYTES_MAX - 1, BYTES_MAX, 3 * BYTES_MAX] {
            let line = vec![b'x'; length];
            let count = 4 * BYTES_MAX / (length + 1) + 2;
            let mut backlog = Backlog::default();
            (0..count).for_each(|_| backlog.push(&line));
            backlog.trim();
            assert!(backlog.lines.len() <= BYTES_MAX + length, "{length}");
            let mut kept = Vec::new();
            backlog.pass_while(|_| true, |line| kept.push(line.len()));
            assert!(!kept.is_empty() && kept.iter().all(|kept| *kept == length), "{length}");
            assert_eq!(kept.len() + backlog.take_dropped(), count, "{length}");
            assert!(!backlog.has_lines() && !backlog.has_dropped());
        }
    }
}
