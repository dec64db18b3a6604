//! Picks the line of a stream that best explains a crash.
//!
//! That is usually the last one. But Node.js, Java and Go print the error first, and then its stack trace.

/// The longest line that is kept, in bytes.
const LINE_MAX: usize = 200;
/// An error is forgotten after this many lines that are not indented as a trace's are, because the app has gone on.
const LINES_AFTER_MAX: u32 = 12;

#[derive(Debug, Default)]
pub(crate) struct LastWords {
    /// The last line that is not blank.
    line: String,
    error: Option<Error>,
}

/// A line that names an error, and what has followed it.
#[derive(Debug)]
struct Error {
    line: String,
    has_trace: bool,
    lines_after: u32,
}

impl LastWords {
    pub(super) fn add(&mut self, text: &str) {
        if text.trim().is_empty() {
            return;
        }
        let text = &text[..text.floor_char_boundary(LINE_MAX)];
        text.clone_into(&mut self.line);
        if text.starts_with([' ', '\t']) {
            self.error.iter_mut().for_each(|error| error.has_trace = true);
        } else if names_error(text) {
            self.error = Some(Error { line: text.to_owned(), has_trace: false, lines_after: 0 });
        } else {
            self.error.iter_mut().for_each(|error| error.lines_after += 1);
            self.error.take_if(|error| error.lines_after > LINES_AFTER_MAX);
        }
    }

    /// Such as `its last line on stderr: no database`. `None` if the stream has had no text.
    pub(crate) fn quote(&self, stream: &str) -> Option<String> {
        let (kind, line) = match &self.error {
            Some(error) if error.has_trace => ("error", &error.line),
            _ => ("line", &self.line),
        };
        (!line.is_empty()).then(|| format!("its last {kind} on {stream}: {}", line.trim()))
    }
}

/// Whether a word such as `TypeError` or `panic` comes before the line's first colon.
fn names_error(line: &str) -> bool {
    let Some((label, _)) = line.split_once(": ") else { return false };
    let ends_with = |word: &str, end: &str| word[word.len().saturating_sub(end.len())..].eq_ignore_ascii_case(end);
    let mut words = label.split(|letter: char| !letter.is_ascii_alphabetic());
    label == "Caused by" || words.any(|word| ["error", "exception", "panic"].iter().any(|end| ends_with(word, end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_quoted_in_place_of_the_end_of_its_trace() {
        let went_on = format!("Error: once\n  at a\n{}the end", "GET /\n".repeat(20));
        for (output, quote) in [
            (
                "loader:1\n  throw err;\n\nError: Cannot find module 'a'\nRequire stack:\n- /a.js\n    at b {\n}\n\nNode.js v20.20.2",
                "error on stderr: Error: Cannot find module 'a'",
            ),
            ("Error [ERR_X]: no\n    at b\nNode.js v26.0.0", "error on stderr: Error [ERR_X]: no"),
            (
                "Exception in thread \"main\" a.B: c\n\tat d\nCaused by: e.F: g\n\t... 3 more",
                "error on stderr: Caused by: e.F: g",
            ),
            (
                "panic: no\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:4\nexit status 2",
                "error on stderr: panic: no",
            ),
            ("Traceback (most recent call last):\n  File \"a\"\nKeyError: 'ü'\n", "line on stderr: KeyError: 'ü'"),
            ("error: retrying\nset DATABASE_URL", "line on stderr: set DATABASE_URL"),
            (&went_on, "line on stderr: the end"),
        ] {
            let mut words = LastWords::default();
            assert_eq!(words.quote("stderr"), None);
            output.lines().for_each(|line| words.add(line));
            assert_eq!(words.quote("stderr"), Some(format!("its last {quote}")));
        }
    }
}
