//! A strict header line parser. Ambiguous or unusual syntax is left to the general path.

use crate::message::host::table;

/// One header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Line<'i> {
    pub(super) name: &'i [u8],
    pub(super) value: &'i [u8],
}

/// Why there is no line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unparsed {
    Incomplete,
    Unusual,
}

/// Iterates over the headers of a head.
pub(super) struct Lines<'i> {
    input: &'i [u8],
    /// Bytes of the head that were read.
    pub(super) read: usize,
}

/// The common subset of the bytes allowed in a header name.
const NAME_BYTES: [bool; 256] = table(b"-_");

impl<'i> Lines<'i> {
    /// Starts after a first line of `first` bytes.
    pub(super) fn behind(input: &'i [u8], first: usize) -> Lines<'i> {
        Lines { input, read: first }
    }

    /// `None` at the end of the head.
    pub(super) fn next(&mut self) -> Result<Option<Line<'i>>, Unparsed> {
        let rest = self.input.get(self.read..).unwrap_or_default();
        let Some(length) = rest.iter().position(|byte| !NAME_BYTES[usize::from(*byte)]) else {
            return Err(Unparsed::Incomplete);
        };
        let (name, behind) = rest.split_at(length);
        let behind = match (name, behind) {
            ([_, ..], [b':', b' ', behind @ ..] | [b':', behind @ ..]) => behind,
            ([], [b'\r', b'\n', ..]) => {
                self.read += 2;
                return Ok(None);
            }
            ([], [b'\r']) => return Err(Unparsed::Incomplete),
            _ => return Err(Unparsed::Unusual),
        };
        let value = text(behind)?;
        if let [b' ', ..] | [.., b' '] = value {
            return Err(Unparsed::Unusual);
        }
        self.read += rest.len() - behind.len() + value.len() + 2;
        Ok(Some(Line { name, value }))
    }
}

/// The printable ASCII text before the next CRLF.
pub(super) fn text(input: &[u8]) -> Result<&[u8], Unparsed> {
    let (text, behind) = input.split_at(text_bytes(input));
    match behind {
        [b'\r', b'\n', ..] => Ok(text),
        [] | [b'\r'] => Err(Unparsed::Incomplete),
        _ => Err(Unparsed::Unusual),
    }
}

/// The length of the printable prefix, checked eight bytes at a time.
fn text_bytes(input: &[u8]) -> usize {
    const EACH: u64 = u64::from_ne_bytes([1; 8]);
    let (eights, rest) = input.as_chunks::<8>();
    for (at, eight) in eights.iter().enumerate() {
        let eight = u64::from_le_bytes(*eight);
        // Sets the high bit of each byte that is non-ASCII, DEL or below a space. Carries affect
        // only bytes after the first match.
        let others = (eight | eight.wrapping_add(EACH) | eight.wrapping_sub(EACH * 0x20)) & (EACH * 0x80);
        if others != 0 {
            return at * 8 + others.trailing_zeros() as usize / 8;
        }
    }
    let in_rest = rest.iter().position(|byte| !(b' '..=b'~').contains(byte)).unwrap_or(rest.len());
    input.len() - rest.len() + in_rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_ends_at_the_first_unprintable_byte_at_any_offset() {
        for byte in 0..=u8::MAX {
            for before in 0..20 {
                for behind in [&b""[..], b"x", b"a longer end, \x01\xff\x7f"] {
                    let input = [&b"~ text of 20 bytes ~"[..before], &[byte], behind].concat();
                    let is_text = byte == b' ' || byte.is_ascii_graphic();
                    let first = input.iter().position(|byte| *byte != b' ' && !byte.is_ascii_graphic());
                    assert_eq!(text_bytes(&input), first.unwrap_or(input.len()), "{input:?}");
                    assert!(is_text || text_bytes(&input) == before);
                }
            }
        }
    }

    #[test]
    fn a_truncated_head_is_incomplete() {
        let head = b"Host: a\r\nX-Empty:\r\nEtag: \"b c\"\r\n\r\n";
        let read = |input| {
            let mut lines = Lines::behind(input, 0);
            let mut all = Vec::new();
            while let Some(Line { name, value }) = lines.next()? {
                all.push([name, value]);
            }
            Ok((all, lines.read))
        };
        let fields: Vec<[&[u8]; 2]> = vec![[b"Host", b"a"], [b"X-Empty", b""], [b"Etag", b"\"b c\""]];
        assert_eq!(read(head), Ok((fields, head.len())));
        for cut in 0..head.len() {
            assert_eq!(read(&head[..cut]), Err(Unparsed::Incomplete), "{cut}");
        }
    }

    #[test]
    fn ambiguous_lines_are_left_to_the_general_path() {
        for line in [
            "a b: c",
            " a: b",
            "a : b",
            "a:  b",
            "a: b ",
            "a:\tb",
            ": b",
            "a",
            "a: \u{e4}",
            "\u{e4}: b",
            "a: b\rc",
            "a: b\nc: d",
            "a: \0",
            "a: \u{7f}",
            "a(: b",
            "\n",
            "\r\r",
        ] {
            assert_eq!(
                Lines::behind(format!("{line}\r\n\r\n").as_bytes(), 0).next(),
                Err(Unparsed::Unusual),
                "{line:?}"
            );
        }
    }
}
