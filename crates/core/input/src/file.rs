//! Reads a file within a size limit, and decodes its text. Errors do not name the file.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Reads at most `mib_max` MiB.
///
/// # Errors
/// The file is larger, or cannot be read.
pub fn read(path: &Path, mib_max: u64) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take((mib_max << 20) + 1).read_to_end(&mut bytes));
    if read.map_err(|error| error.to_string())? as u64 > mib_max << 20 {
        return Err(format!("the file is larger than {mib_max} MiB"));
    }
    Ok(bytes)
}

/// Decodes UTF-8, or the UTF-16 that PowerShell's `>` writes. Lines end in `\n`.
///
/// # Errors
/// Any other encoding. A wrong guess would change a password or a command without notice.
pub fn unicode(bytes: &[u8]) -> Result<String, String> {
    // A byte order mark overrides the guess.
    match utf16(bytes).unwrap_or(UTF_8).decode(bytes) {
        (text, _, false) => normalize(&text),
        _ => Err("the file is not UTF-8 text; save it as UTF-8".into()),
    }
}

/// Like [`unicode`], but also decodes Windows-1252, which spreadsheets write.
///
/// # Errors
/// The file is not text.
pub fn spreadsheet(bytes: &[u8]) -> Result<String, String> {
    match bytes {
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            Err("this is a workbook or an archive; save the sheet as CSV".into())
        }
        [0x1f, 0x8b, ..] => Err("the file is compressed; unpack it first".into()),
        _ => unicode(bytes).or_else(|_| normalize(&WINDOWS_1252.decode(bytes).0)),
    }
}

/// Recognises UTF-16 without a byte order mark.
pub(crate) fn utf16(start: &[u8]) -> Option<&'static Encoding> {
    match start {
        [1..=255, 0, 1..=255, 0, ..] => Some(UTF_16LE),
        [0, 1..=255, 0, 1..=255, ..] => Some(UTF_16BE),
        _ => None,
    }
}

fn normalize(text: &str) -> Result<String, String> {
    if text.contains('\0') {
        return Err("this is not a text file".into());
    }
    let text = text.trim_start_matches('\u{feff}').trim_end_matches('\u{1a}');
    // Concatenated files have a byte order mark at the start of each.
    Ok(text.replace("\r\n", "\n").replace('\r', "\n").replace("\n\u{feff}", "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unicode_encodings_give_the_same_text() {
        let utf16 = |text: &str, unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        for text in ["aü\n1", "\u{feff}aü\r\n1", "\u{feff}aü\r\u{feff}1"] {
            for bytes in [text.into(), utf16(text, u16::to_le_bytes), utf16(text, u16::to_be_bytes)] {
                assert_eq!([unicode(&bytes).unwrap(), spreadsheet(&bytes).unwrap()], ["aü\n1"; 2]);
            }
        }
    }

    #[test]
    fn only_a_spreadsheet_may_be_in_windows_1252() {
        assert_eq!(spreadsheet(b"a\xfc\n1").unwrap(), "aü\n1");
        assert!(unicode(b"a\xfc\n1").unwrap_err().contains("not UTF-8"));
        assert!(spreadsheet(b"PK\x03\x04").unwrap_err().contains("workbook"));
        assert!(spreadsheet(b"\x7fELF\0\xff").unwrap_err().contains("not a text file"));
    }

    #[test]
    fn the_size_limit_is_inclusive() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1 << 20).unwrap();
        assert_eq!(read(file.path(), 1).unwrap().len(), 1 << 20);
        file.as_file().set_len((1 << 20) + 1).unwrap();
        assert_eq!(read(file.path(), 1).unwrap_err(), "the file is larger than 1 MiB");
    }
}
