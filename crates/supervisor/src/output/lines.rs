//! Splits output into lines and rate-limits them.

use tokio::time::Instant;

/// Cuts bytes into lines of bounded length.
pub(super) struct Lines {
    limit: usize,
    /// The incomplete line, never longer than `limit`.
    partial: Vec<u8>,
    /// True while the rest of a line that was too long is skipped.
    skipping: bool,
}

impl Lines {
    pub(super) fn new(limit: usize) -> Lines {
        Lines { limit: limit.max(1), partial: Vec::new(), skipping: false }
    }

    /// Calls `pass` for each line that `bytes` completes or takes over the limit.
    pub(super) fn feed(&mut self, bytes: &[u8], mut pass: impl FnMut(&[u8])) {
        let mut rest = bytes;
        while !rest.is_empty() {
            let end = rest.iter().position(|byte| *byte == b'\n');
            let (piece, after) = match end {
                Some(end) => (&rest[..end], &rest[end + 1..]),
                None => (rest, &rest[rest.len()..]),
            };
            self.add(piece, &mut pass);
            if end.is_some() {
                if !self.skipping {
                    pass(self.partial.strip_suffix(b"\r").unwrap_or(&self.partial));
                }
                self.partial.clear();
                self.skipping = false;
            }
            rest = after;
        }
    }

    /// Passes on a final line that has no line ending.
    pub(super) fn finish(&mut self, mut pass: impl FnMut(&[u8])) {
        if !self.partial.is_empty() {
            pass(&self.partial);
            self.partial.clear();
        }
    }

    fn add(&mut self, piece: &[u8], pass: &mut impl FnMut(&[u8])) {
        if self.skipping {
            return;
        }
        let capacity = self.limit - self.partial.len();
        self.partial.extend_from_slice(&piece[..piece.len().min(capacity)]);
        if piece.len() > capacity {
            pass(&self.partial);
            self.partial.clear();
            self.skipping = true;
        }
    }
}

/// A rate limiter that counts bytes.
pub(super) struct TokenBucket {
    rate: f64,
    burst: f64,
    left: f64,
    filled: Instant,
    dropped: u64,
}

/// The fixed cost of a line in bytes, because each becomes a log event.
const LINE_COST: usize = 64;

impl TokenBucket {
    pub(super) fn new(rate: u32, burst: u32, now: Instant) -> TokenBucket {
        let burst = f64::from(burst.max(1));
        TokenBucket { rate: f64::from(rate), burst, left: burst, filled: now, dropped: 0 }
    }

    pub(super) fn refill(&mut self, now: Instant) {
        let gained = now.duration_since(self.filled).as_secs_f64() * self.rate;
        self.left = (self.left + gained).min(self.burst);
        self.filled = now;
    }

    /// Takes a line of this length from the bucket, or counts it as dropped.
    pub(super) fn allows(&mut self, length: usize) -> bool {
        if self.left <= 0.0 {
            self.dropped += 1;
            return false;
        }
        self.left -= (length + LINE_COST) as f64;
        true
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped
    }

    pub(super) fn take_dropped(&mut self) -> u64 {
        std::mem::take(&mut self.dropped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn cut(limit: usize, pieces: &[&str]) -> Vec<String> {
        let mut lines = Lines::new(limit);
        let mut seen = Vec::new();
        let mut collect = |line: &[u8]| seen.push(String::from_utf8_lossy(line).into_owned());
        for piece in pieces {
            lines.feed(piece.as_bytes(), &mut collect);
        }
        lines.finish(&mut collect);
        seen
    }

    #[test]
    fn lines_are_joined_across_reads_and_lose_their_ends() {
        assert_eq!(cut(80, &["one\ntw", "o\r\n\nthr", "ee"]), ["one", "two", "", "three"]);
    }

    #[test]
    fn a_long_line_is_cut_once_and_its_rest_is_skipped() {
        assert_eq!(cut(4, &["abcdef", "ghi\nxy\n"]), ["abcd", "xy"]);
        assert_eq!(cut(4, &["abcd\nefgh"]), ["abcd", "efgh"]);
    }

    #[test]
    fn beyond_the_burst_lines_are_dropped_until_the_bucket_fills_again() {
        let start = Instant::now();
        let mut bucket = TokenBucket::new(1000, 100, start);
        assert!(bucket.allows(60));
        assert!(!bucket.allows(60));
        assert!(!bucket.allows(60));
        bucket.refill(start + Duration::from_millis(100));
        assert!(bucket.allows(60));
        assert_eq!(bucket.take_dropped(), 2);
        assert_eq!(bucket.take_dropped(), 0);
    }
}
