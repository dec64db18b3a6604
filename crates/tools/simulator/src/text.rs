//! Reads input files, and formats values for messages.

use input::{file, printable};
use std::path::Path;
use std::time::Duration;

/// Characters of a user's value that a message shows.
const QUOTED_MAX: usize = 60;

/// Reads at most `mib_max` MiB of text in an encoding that editors and spreadsheets write.
pub(crate) fn read(path: &Path, mib_max: u64) -> Result<String, String> {
    let bytes = file::read(path, mib_max).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    file::spreadsheet(&bytes).map_err(|problem| format!("{}: {problem}", path.display()))
}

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
