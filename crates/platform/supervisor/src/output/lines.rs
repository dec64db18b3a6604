//! Splits output into lines and rate-limits them.

use std::borrow::Cow;
use tokio::time::Instant;

/// Cuts bytes into lines of bounded length. A longer line becomes several.
pub(super) struct Lines {
    limit: usize,
    /// The incomplete line, never longer than `limit`.
    partial: Vec<u8>,
    /// The last byte was a carriage return, so more text replaces `partial`, as in a progress bar.
    at_start: bool,
    /// Whether `partial` is the state of a progress bar, and has been passed on.
    progress: Progress,
}

#[derive(Clone, Copy, PartialEq)]
enum Progress {
    None,
    Pending,
    Shown,
}

impl Lines {
    pub(super) fn new(limit: usize) -> Lines {
        Lines { limit: limit.max(1), partial: Vec::new(), at_start: false, progress: Progress::None }
    }

    /// Calls `pass` for each line that `bytes` completes or takes over the limit.
    pub(super) fn feed(&mut self, bytes: &[u8], mut pass: impl FnMut(&[u8])) {
        for piece in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
            let (text, end) = match piece.split_last() {
                Some((end @ (b'\n' | b'\r'), text)) => (text, Some(*end)),
                _ => (piece, None),
            };
            if !text.is_empty() {
                self.add(text, &mut pass);
            }
            if end == Some(b'\n') {
                if self.progress != Progress::Shown {
                    pass(&self.partial);
                }
                *self = Lines { partial: std::mem::take(&mut self.partial), ..Lines::new(self.limit) };
                self.partial.clear();
            } else if end.is_some() {
                self.at_start = true;
                if self.progress == Progress::None {
                    self.progress = Progress::Pending;
                }
            }
        }
    }

    /// Whether a progress bar has a state that has not been passed on.
    pub(super) fn has_progress(&self) -> bool {
        self.progress == Progress::Pending && !self.partial.is_empty()
    }

    /// Passes on a line that has no line ending yet. At the end of the stream, that need not be a progress bar.
    pub(super) fn flush(&mut self, mut pass: impl FnMut(&[u8])) {
        if !self.partial.is_empty() && self.progress != Progress::Shown {
            pass(&self.partial);
            self.progress = Progress::Shown;
        }
    }

    fn add(&mut self, text: &[u8], pass: &mut impl FnMut(&[u8])) {
        if std::mem::take(&mut self.at_start) {
            self.partial.clear();
        }
        if self.progress == Progress::Shown {
            self.progress = Progress::Pending;
        }
        self.partial.extend_from_slice(text);
        let mut rest = &self.partial[..];
        while rest.len() > self.limit {
            // A letter of UTF-8 stays whole: it has at most three bytes that continue it.
            let starts_letter = |at: &usize| rest[*at] & 0xc0 != 0x80;
            let end = (1..=self.limit).rev().take(4).find(starts_letter).unwrap_or(self.limit);
            pass(&rest[..end]);
            rest = &rest[end..];
        }
        let passed = self.partial.len() - rest.len();
        self.partial.drain(..passed);
    }
}

/// Removes the escape sequences that colour text, move the cursor or make a link.
pub(super) fn without_styling(line: &str) -> Cow<'_, str> {
    const ESCAPE: char = '\u{1b}';
    let Some((start, mut rest)) = line.split_once(ESCAPE) else { return line.into() };
    let mut unstyled = start.to_owned();
    loop {
        match after_sequence(rest) {
            Some(after) => rest = after,
            // It is shown escaped.
            None => unstyled.push(ESCAPE),
        }
        let Some((text, next)) = rest.split_once(ESCAPE) else { return (unstyled + rest).into() };
        unstyled += text;
        rest = next;
    }
}

/// The text after a sequence of ECMA-48, which starts at `text` without its escape character.
fn after_sequence(text: &str) -> Option<&str> {
    let mut letters = text.chars();
    match letters.next()? {
        '[' => letters
            .as_str()
            .trim_start_matches(|letter| (' '..='?').contains(&letter))
            .strip_prefix(|end| ('@'..='~').contains(&end)),
        // A command string ends with BEL, or with a sequence of its own.
        ']' => text.find(['\u{7}', '\u{1b}']).map(|end| text[end..].trim_start_matches('\u{7}')),
        '(' => letters.next().map(|_| letters.as_str()),
        '\\' | '7' | '8' => Some(letters.as_str()),
        _ => None,
    }
}

/// A rate limiter that counts bytes.
pub(super) struct TokenBucket {
    rate: f64,
    burst: f64,
    left: f64,
    filled: Instant,
}

/// The fixed cost of a line in bytes, because each becomes a log event.
const LINE_COST: usize = 64;

impl TokenBucket {
    pub(super) fn new(rate: u32, burst: u32, now: Instant) -> TokenBucket {
        let burst = f64::from(burst.max(1));
        TokenBucket { rate: f64::from(rate), burst, left: burst, filled: now }
    }

    pub(super) fn refill(&mut self, now: Instant) {
        let gained = now.duration_since(self.filled).as_secs_f64() * self.rate;
        self.left = (self.left + gained).min(self.burst);
        self.filled = now;
    }

    /// Takes a line of this length from the bucket, unless that is empty.
    pub(super) fn allows(&mut self, length: usize) -> bool {
        if self.left <= 0.0 {
            return false;
        }
        self.left -= (length + LINE_COST) as f64;
        true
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
        lines.flush(&mut collect);
        seen
    }

    #[test]
    fn lines_are_joined_across_reads_and_lose_their_ends() {
        assert_eq!(cut(80, &["one\ntw", "o\r\n\nthr", "ee"]), ["one", "two", "", "three"]);
    }

    #[test]
    fn a_progress_bar_shows_its_latest_state_once() {
        assert_eq!(cut(80, &["1%\r2%", "\r3%\r", "\ndone\r\n\r4%\r5%"]), ["3%", "done", "5%"]);
        let mut lines = Lines::new(80);
        let mut seen = Vec::new();
        for piece in ["\r1%\r2%", "\r", "3%", "\n", "prompt"] {
            lines.feed(piece.as_bytes(), |line| seen.push(line.to_vec()));
            if lines.has_progress() {
                lines.flush(|line| seen.push(line.to_vec()));
            }
        }
        assert_eq!(seen, [b"2%", b"3%"]);
    }

    #[test]
    fn styling_is_removed_and_text_is_not() {
        for (line, unstyled) in [
            ("a \x1b[1;31mb\x1b[0m\x1b(B c", "a b c"),
            ("\x1b[2K\x1b[?25l5%", "5%"),
            ("\x1b]8;;http://a\x1b\\link\x1b]8;;\x07.", "link."),
            ("\x1bc é\x1b[é\x1b]open\x1b", "\x1bc é\x1b[é\x1b"),
        ] {
            assert_eq!(without_styling(line), unstyled);
        }
    }

    #[test]
    fn a_long_line_is_split_between_letters() {
        assert_eq!(cut(4, &["abcdef", "ghi\nxy\n"]), ["abcd", "efgh", "i", "xy"]);
        assert_eq!(cut(4, &["abcü€", "😀\n"]), ["abc", "ü", "€", "😀"]);
        assert_eq!(cut(4, &["abcd\nefgh"]), ["abcd", "efgh"]);
    }

    #[test]
    fn beyond_the_burst_lines_are_refused_until_the_bucket_fills_again() {
        let start = Instant::now();
        let mut bucket = TokenBucket::new(1000, 100, start);
        assert!(bucket.allows(60));
        assert!(!bucket.allows(60));
        assert!(!bucket.allows(60));
        bucket.refill(start + Duration::from_millis(100));
        assert!(bucket.allows(60));
    }
}
