//! Why a poll failed, in a message that is safe to show.

use crate::trigger::Invalid;
use std::error::Error;

/// Longest quotation of a server or a library, in characters.
const DETAIL_MAX: usize = 200;
/// Servers truncate what they echo, so any run of this many characters of a credential is masked.
const FRAGMENT: usize = 6;

/// A failed poll. There is no `Display` or `Debug`, so the detail cannot be shown unmasked.
pub(crate) struct Failure {
    /// Our own message, without any value from the trigger or the server.
    summary: String,
    /// A server's or a library's message, which may echo a credential.
    detail: Option<String>,
}

impl Failure {
    pub(crate) fn new(summary: impl Into<String>) -> Failure {
        Failure { summary: summary.into(), detail: None }
    }

    pub(crate) fn quoting(summary: impl Into<String>, detail: &str) -> Failure {
        let detail: String = detail.trim().chars().take(DETAIL_MAX + FRAGMENT).collect();
        Failure { summary: summary.into(), detail: Some(detail).filter(|detail| !detail.is_empty()) }
    }

    /// Quotes the innermost cause. The outer ones say little, and some contain the URL.
    pub(crate) fn caused_by(summary: &str, mut error: &dyn Error) -> Failure {
        while let Some(cause) = error.source() {
            error = cause;
        }
        Failure::quoting(summary, &error.to_string())
    }

    /// One line without control characters, in which `secrets` are masked.
    pub(crate) fn text(self, secrets: &[String]) -> String {
        let Some(detail) = self.detail else { return self.summary };
        let chars: Vec<char> = detail.chars().collect();
        let mut masked = vec![false; chars.len()];
        for secret in secrets.iter().filter(|secret| !secret.is_empty()) {
            let length = secret.chars().take(FRAGMENT).count();
            for (start, window) in chars.windows(length).enumerate() {
                if secret.contains(&String::from_iter(window)) {
                    masked[start..start + length].fill(true);
                }
            }
        }
        let mut text = self.summary + ": ";
        for (index, &c) in chars.iter().enumerate().take(DETAIL_MAX) {
            if !masked[index] {
                text.push(if c.is_control() { ' ' } else { c });
            } else if index == 0 || !masked[index - 1] {
                text.push_str("***");
            }
        }
        text
    }
}

impl From<Invalid> for Failure {
    fn from(invalid: Invalid) -> Failure {
        Failure::new(invalid.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_masked_even_when_truncated() {
        let secrets = ["pw".to_owned(), "a-long-tökén-0123456789".to_owned()];
        let text = |detail: &str| Failure::quoting("refused", detail).text(&secrets);
        assert_eq!(text("AUTH 'pw' 'a-long-tökén-01"), "refused: AUTH '***' '***");
        assert_eq!(text("one\r\n\x1b[2Jtwo"), "refused: one   [2Jtwo");
        let padding = "x".repeat(DETAIL_MAX - 2);
        assert_eq!(text(&format!("{padding}{}", secrets[1])), format!("refused: {padding}***"));
    }
}
