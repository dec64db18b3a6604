//! Turns a file into text, within a size limit. Errors do not name the file.

use encoding_rs::UTF_8;
use encoding_rs_io::DecodeReaderBytesBuilder;
use std::borrow::Cow;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Reads a text file of at most `mib_max` MiB.
///
/// # Errors
/// The file is larger, cannot be read, or is refused by [`decode`].
pub fn read_text(path: &Path, mib_max: u64) -> Result<String, String> {
    let file = File::open(path).map_err(|error| error.to_string())?;
    decode(&read_bytes(file, mib_max)?).map(Cow::into_owned)
}

/// Reads at most `mib_max` MiB.
///
/// # Errors
/// There is more, or it cannot be read.
pub fn read_bytes(source: impl Read, mib_max: u64) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = source.take((mib_max << 20) + 1).read_to_end(&mut bytes);
    if read.map_err(|error| error.to_string())? as u64 > mib_max << 20 {
        return Err(format!("the file is larger than {mib_max} MiB"));
    }
    Ok(bytes)
}

/// Decodes UTF-8, or UTF-16 with its byte order mark, which PowerShell's `>` writes.
///
/// # Errors
/// Any other encoding. A wrong guess would change a password or a command without notice.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, String> {
    match UTF_8.decode(bytes) {
        // UTF-16 without its mark is often valid UTF-8, with a NUL beside each letter.
        (text, _, false) if !text.contains('\0') => Ok(text),
        _ => Err("the file is not UTF-8 text; save it as UTF-8".into()),
    }
}

/// Follows and removes the byte order mark of a file that is too large to be read at once. Other bytes pass unchanged.
pub fn decode_stream<R: Read>(stream: R) -> impl Read + use<R> {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_utf16(text: &str) -> [Vec<u8>; 2] {
        [u16::to_le_bytes, u16::to_be_bytes].map(|unit| text.encode_utf16().flat_map(unit).collect())
    }

    #[test]
    fn a_byte_order_mark_chooses_the_encoding() {
        let marked = "\u{feff}aü\r\n1";
        for bytes in in_utf16(marked).into_iter().chain([marked.into(), "aü\r\n1".into()]) {
            assert_eq!(decode(&bytes).unwrap(), "aü\r\n1");
            assert_eq!(std::io::read_to_string(decode_stream(&bytes[..])).unwrap(), "aü\r\n1");
        }
    }

    #[test]
    fn no_other_encoding_is_guessed() {
        let others = [&b"gr\xfcn"[..], b"\xef\xbb\xbfgr\xfcn", b"\xff\xfea\0\0\xd8", b"\xff\xfe\0\0a\0\0\0"];
        for bytes in others.map(Vec::from).into_iter().chain(in_utf16("a: 1")).chain(in_utf16("grün")) {
            assert!(decode(&bytes).unwrap_err().ends_with("save it as UTF-8"), "{bytes:?}");
        }
    }

    #[test]
    fn the_size_limit_is_inclusive() {
        let of_length = |bytes| read_bytes(std::io::repeat(b'a').take(bytes), 1);
        assert_eq!(of_length(1 << 20).unwrap().len(), 1 << 20);
        assert_eq!(of_length((1 << 20) + 1).unwrap_err(), "the file is larger than 1 MiB");
    }
}
