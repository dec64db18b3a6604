//! Decodes input files, and formats values for messages.

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

/// Characters of a user's value that a message shows.
const QUOTED_MAX: usize = 60;

/// Reads at most `mib_max` MiB of text in an encoding that editors and spreadsheets write.
pub(crate) fn read(path: &Path, mib_max: u64) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take((mib_max << 20) + 1).read_to_end(&mut bytes));
    read.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    if bytes.len() as u64 > mib_max << 20 {
        return Err(format!("{}: the file is larger than {mib_max} MiB", path.display()));
    }
    decode(&bytes).map_err(|problem| format!("{}: {problem}", path.display()))
}

fn decode(bytes: &[u8]) -> Result<String, &'static str> {
    let encoding = match bytes {
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            return Err("this is a workbook or an archive; save the sheet as CSV");
        }
        [0x1f, 0x8b, ..] => return Err("the file is compressed; unpack it first"),
        [1..=255, 0, 1..=255, 0, ..] => UTF_16LE,
        [0, 1..=255, 0, 1..=255, ..] => UTF_16BE,
        _ if Encoding::utf8_valid_up_to(bytes) == bytes.len() => encoding_rs::UTF_8,
        _ => WINDOWS_1252,
    };
    // A byte order mark overrides the guess.
    let text = encoding.decode(bytes).0;
    if text.contains('\0') {
        return Err("this is not a text file");
    }
    Ok(text.trim_start_matches('\u{feff}').trim_end_matches('\u{1a}').replace("\r\n", "\n").replace('\r', "\n"))
}

/// Replaces control characters, so that a user's text cannot send commands to a terminal.
pub fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}

/// A user's value in backticks, shortened.
pub(crate) fn quote(text: &str) -> String {
    let ellipsis = if text.chars().nth(QUOTED_MAX).is_some() { "…" } else { "" };
    format!("`{}{ellipsis}`", printable(&text.chars().take(QUOTED_MAX).collect::<String>()))
}

/// A duration without its zero parts: `24h`, `1m30s`.
pub(crate) fn duration(span: Duration) -> String {
    policy::duration::text(span).replace("m0s", "m").replace("h0m", "h")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_encodings_give_the_same_text() {
        let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        let files = ["\u{feff}aü\r\n1".into(), utf16("\u{feff}aü\r1"), utf16("aü\n1"), b"a\xfc\n1".to_vec()];
        for bytes in files {
            assert_eq!(decode(&bytes).unwrap(), "aü\n1");
        }
        assert!(decode(b"PK\x03\x04").unwrap_err().contains("workbook"));
    }

    #[test]
    fn durations_lose_only_their_zero_parts() {
        let texts = [86_400, 600, 90, 3605, 0].map(|seconds| duration(Duration::from_secs(seconds)));
        assert_eq!(texts, ["24h", "10m", "1m30s", "1h5s", "0s"]);
    }
}
