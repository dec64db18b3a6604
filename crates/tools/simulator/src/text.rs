//! Formats values for messages.

use input::printable;
use std::time::Duration;

/// Characters of a user's value that a message shows.
const QUOTED_MAX: usize = 60;

/// A user's value in backticks, shortened.
pub(crate) fn quote(text: &str) -> String {
    let ellipsis = if text.chars().nth(QUOTED_MAX).is_some() { "…" } else { "" };
    format!("`{}{ellipsis}`", printable(&text.chars().take(QUOTED_MAX).collect::<String>()))
}

/// A duration without its zero parts: `24h`, `1m30s`.
pub(crate) fn duration(span: Duration) -> String {
    model::duration::text(span).replace("m0s", "m").replace("h0m", "h")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_lose_only_their_zero_parts() {
        let texts = [86_400, 600, 90, 3605, 0].map(|seconds| duration(Duration::from_secs(seconds)));
        assert_eq!(texts, ["24h", "10m", "1m30s", "1h5s", "0s"]);
    }
}
