//! Decodes a file that is too large to be read at once.

use crate::file::utf16;
use encoding_rs_io::DecodeReaderBytesBuilder;
use std::io::Read;

/// Converts a stream that begins with `start` from UTF-16, and removes its byte order mark. Other bytes pass unchanged.
pub fn without_utf16<R: Read>(start: &[u8], stream: R) -> impl Read + use<R> {
    DecodeReaderBytesBuilder::new().encoding(utf16(start)).utf8_passthru(true).strip_bom(true).build(stream)
}
