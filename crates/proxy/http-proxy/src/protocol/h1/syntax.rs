//! Reads the lines of a head, by the grammar of RFC 9112. A line may also end with a bare LF.

use crate::message::fields::{Span, TOKEN_BYTES};

/// Why a head cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ParseError {
    /// The input is valid so far.
    Incomplete,
    Byte,
    FieldName,
    Version,
    TooManyFields,
}

/// A request line or a status line.
#[derive(Clone, Copy, Default)]
pub(super) struct StartLine {
    /// A request's method or a response's status code.
    pub(super) first: Span,
    /// The target or the reason phrase.
    pub(super) second: Span,
    pub(super) minor_version: u8,
}

pub(super) struct FieldLine<'i> {
    pub(super) name: &'i [u8],
    pub(super) value: &'i [u8],
    /// Where the line lies, if it has the form `name: value\r\n`, in which it is forwarded.
    pub(super) span: Option<Span>,
}

#[derive(Clone, Copy)]
pub(super) struct Reader<'i> {
    input_bytes: usize,
    rest: &'i [u8],
}

impl<'i> Reader<'i> {
    #[inline]
    pub(super) fn new(input: &'i [u8]) -> Reader<'i> {
        Reader { input_bytes: input.len(), rest: input }
    }

    #[inline]
    pub(super) fn position(&self) -> usize {
        self.input_bytes - self.rest.len()
    }

    #[inline]
    pub(super) fn request_line(&mut self) -> Result<StartLine, ParseError> {
        let first = self.word(token_bytes(self.rest))?;
        // A target need not be UTF-8, because clients send Latin-1 too.
        let second = self.word(bytes_above::<b' '>(self.rest))?;
        let minor_version = self.version()?;
        self.line_end()?;
        Ok(StartLine { first, second, minor_version })
    }

    #[inline]
    pub(super) fn status_line(&mut self) -> Result<StartLine, ParseError> {
        let minor_version = self.version()?;
        self.space(ParseError::Version)?;
        let start = self.position();
        match self.rest {
            [b'0'..=b'9', b'0'..=b'9', b'0'..=b'9', rest @ ..] => self.rest = rest,
            digits if digits.iter().all(u8::is_ascii_digit) => return Err(ParseError::Incomplete),
            _ => return Err(ParseError::Byte),
        }
        let first = Span::of(start..self.position());
        if !matches!(self.rest, [b'\r' | b'\n', ..]) {
            self.space(ParseError::Byte)?;
        }
        let start = self.position();
        let second = Span::of(start..start + self.text().len());
        self.line_end()?;
        Ok(StartLine { first, second, minor_version })
    }

    /// Returns `None` at the empty line that ends the head.
    #[inline(always)]
    pub(super) fn field_line(&mut self) -> Result<Option<FieldLine<'i>>, ParseError> {
        let start = self.position();
        let (name, rest) = self.rest.split_at(token_bytes(self.rest));
        match (name, rest) {
            ([_, ..], [b':', rest @ ..]) => self.rest = rest,
            ([], [b'\r' | b'\n', ..]) => return self.line_end().map(|_| None),
            (_, []) => return Err(ParseError::Incomplete),
            _ => return Err(ParseError::FieldName),
        }
        let text = self.text();
        let is_crlf = self.line_end()?;
        Ok(Some(match text {
            [b' ', value @ ..] if is_crlf && !matches!(value, [b' ' | b'\t', ..] | [.., b' ' | b'\t']) => {
                FieldLine { name, value, span: Some(Span::of(start..self.position())) }
            }
            _ => FieldLine { name, value: text.trim_ascii(), span: None },
        }))
    }

    /// Takes a word of `length` bytes, and the space after it.
    #[inline]
    fn word(&mut self, length: usize) -> Result<Span, ParseError> {
        let start = self.position();
        self.rest = &self.rest[length..];
        self.space(ParseError::Byte)?;
        if length == 0 { Err(ParseError::Byte) } else { Ok(Span::of(start..start + length)) }
    }

    #[inline]
    fn space(&mut self, otherwise: ParseError) -> Result<(), ParseError> {
        match self.rest {
            [b' ', rest @ ..] => self.rest = rest,
            [] => return Err(ParseError::Incomplete),
            _ => return Err(otherwise),
        }
        Ok(())
    }

    /// Returns the minor version.
    #[inline]
    fn version(&mut self) -> Result<u8, ParseError> {
        let (minor, rest) = match self.rest.split_first_chunk::<8>() {
            Some((b"HTTP/1.1", rest)) => (1, rest),
            Some((b"HTTP/1.0", rest)) => (0, rest),
            None if b"HTTP/1.".starts_with(self.rest) => return Err(ParseError::Incomplete),
            _ => return Err(ParseError::Version),
        };
        self.rest = rest;
        Ok(minor)
    }

    /// Takes all before the next control byte that is not a tab.
    #[inline(always)]
    fn text(&mut self) -> &'i [u8] {
        let mut length = 0;
        loop {
            length += bytes_above::<0x1f>(&self.rest[length..]);
            if self.rest.get(length) != Some(&b'\t') {
                break;
            }
            length += 1;
        }
        let (text, rest) = self.rest.split_at(length);
        self.rest = rest;
        text
    }

    /// Returns whether the line ends with CRLF.
    #[inline]
    fn line_end(&mut self) -> Result<bool, ParseError> {
        let (is_crlf, rest) = match self.rest {
            [b'\r', b'\n', rest @ ..] => (true, rest),
            [b'\n', rest @ ..] => (false, rest),
            [] | [b'\r'] => return Err(ParseError::Incomplete),
            _ => return Err(ParseError::Byte),
        };
        self.rest = rest;
        Ok(is_crlf)
    }
}

#[inline]
fn token_bytes(input: &[u8]) -> usize {
    let is_other = |byte: &u8| !TOKEN_BYTES[usize::from(*byte)];
    // A fixed length lets the compiler unroll the search.
    let early = input.first_chunk::<16>().and_then(|start| start.iter().position(is_other));
    early.or_else(|| input.iter().position(is_other)).unwrap_or(input.len())
}

/// Returns how many bytes at the start are above `LIMIT`, and not DEL.
#[inline(always)]
fn bytes_above<const LIMIT: u8>(input: &[u8]) -> usize {
    match input.first_chunk::<24>().and_then(|start| first_other::<LIMIT>(start)) {
        Some(length) => length,
        None => many_bytes_above::<LIMIT>(input),
    }
}

/// [`bytes_above`] for a cookie or a token. The compiler checks each block with vector instructions.
fn many_bytes_above<const LIMIT: u8>(input: &[u8]) -> usize {
    let is_other = |byte: &u8| (*byte <= LIMIT) | (*byte == 0x7f);
    let is_clean = |block: &&[u8; 32]| !block.iter().fold(false, |any, byte| any | is_other(byte));
    let clean = 32 * input.as_chunks::<32>().0.iter().take_while(is_clean).count();
    let rest = &input[clean..];
    let in_last_bytes = || (rest.len() / 8 * 8..rest.len()).find(|at| is_other(&rest[*at]));
    clean + first_other::<LIMIT>(rest).or_else(in_last_bytes).unwrap_or(rest.len())
}

/// Finds the first byte that is DEL or at most `LIMIT`, eight bytes at a time. A shorter remainder is not searched.
#[inline(always)]
fn first_other<const LIMIT: u8>(input: &[u8]) -> Option<usize> {
    const EACH: u64 = u64::from_ne_bytes([1; 8]);
    input.as_chunks::<8>().0.iter().enumerate().find_map(|(number, bytes)| {
        let bytes = u64::from_le_bytes(*bytes);
        // With one added, DEL becomes 0 and the other control bytes stay the lowest.
        let shifted = ((bytes & (EACH * 0x7f)) + EACH) & (EACH * 0x7f);
        let is_low = !((shifted | (EACH * 0x80)) - EACH * (u64::from(LIMIT) + 2));
        let others = is_low & !bytes & (EACH * 0x80);
        (others != 0).then(|| number * 8 + others.trailing_zeros() as usize / 8)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_is_judged_alike_at_any_offset() {
        for byte in 0..=u8::MAX {
            for before in 0..100 {
                for after in [0, 1, 40] {
                    let input = [vec![0xff; before], vec![byte], vec![b'~'; after]].concat();
                    let expected = |limit: u8| if byte <= limit || byte == 0x7f { before } else { input.len() };
                    assert_eq!(bytes_above::<0x1f>(&input), expected(0x1f), "{input:?}");
                    assert_eq!(bytes_above::<b' '>(&input), expected(b' '), "{input:?}");
                }
            }
        }
    }

    type Head = Result<(usize, Vec<(Vec<u8>, Vec<u8>)>), ParseError>;

    fn ours(input: &[u8], is_request: bool) -> Head {
        let mut reader = Reader::new(input);
        if is_request { reader.request_line() } else { reader.status_line() }?;
        let mut fields = Vec::new();
        while let Some(FieldLine { name, value, span }) = reader.field_line()? {
            assert!(span.is_none_or(|span| input[span.range()] == [name, b": ", value, b"\r\n"].concat()));
            fields.push((name.to_vec(), value.to_vec()));
        }
        Ok((reader.position(), fields))
    }

    fn httparses(input: &[u8], is_request: bool) -> Head {
        let mut fields = [httparse::EMPTY_HEADER; 16];
        let parsed = match is_request {
            true => httparse::Request::new(&mut fields).parse(input),
            false => httparse::Response::new(&mut fields).parse(input),
        };
        let fields = fields.iter().filter(|field| !field.name.is_empty());
        match parsed {
            Ok(httparse::Status::Complete(length)) => {
                Ok((length, fields.map(|field| (field.name.into(), field.value.into())).collect()))
            }
            Ok(httparse::Status::Partial) => Err(ParseError::Incomplete),
            Err(httparse::Error::HeaderName) => Err(ParseError::FieldName),
            Err(httparse::Error::Version) => Err(ParseError::Version),
            Err(_) => Err(ParseError::Byte),
        }
    }

    #[test]
    fn damaged_and_truncated_heads_are_read_as_httparse_reads_them() {
        const FIELDS: &str =
            "Host: a\r\nX-A-Name-Of-Many-Letters:b \r\nE:\r\nC: a value of more than 32 bytes, with\ta tab\n\r\n";
        const BYTES: &[u8] = b" \t\r\n:\0\x1f\x7f\"(/01Ha";
        let mut random = fastrand::Rng::with_seed(7);
        for _ in 0..100_000 {
            let is_request = random.bool();
            let start = if is_request { "GET /a?b HTTP/1.1\r\n" } else { "HTTP/1.0 200 OK\r\n" };
            let mut input = [start, FIELDS].concat().into_bytes();
            for _ in 0..random.usize(0..3) {
                // The first byte stays, because the callers remove leading empty lines.
                let at = random.usize(1..input.len() - 2);
                let inserted = random.choice(BYTES).copied().filter(|_| random.bool());
                input.splice(at..at + random.usize(0..3), inserted);
            }
            input.truncate(random.usize(0..2 * input.len()));
            assert_eq!(ours(&input, is_request), httparses(&input, is_request), "{}", input.escape_ascii());
        }
    }
}
