//! Parses a head into one copy of it, with an index of its headers.

use super::fields::Framing;
use super::limits::FIELDS_MAX;
use super::lines::{Scan, has_fold, unfold};
use super::syntax::{FieldLine, ParseError, Reader, StartLine};
use crate::message::fields::{Fields, Span};
use crate::message::name::Name;
use bytes::{Buf, BytesMut};

/// Which kind of head is expected.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Request,
    Response,
}

/// A head in its parts, which lie in the buffer of `fields`.
#[derive(Default)]
pub(super) struct Raw {
    pub(super) start: StartLine,
    /// A request's `Host`, which is not among its `fields`.
    pub(super) host: Option<Span>,
    pub(super) fields: Fields,
    pub(super) framing: Framing,
}

/// Takes a complete head from the front of `input` into `raw`, or returns false if more is needed. Leading empty lines
/// must already be removed.
#[inline(always)]
pub(super) fn head(kind: Kind, input: &mut BytesMut, scan: &mut Scan, raw: &mut Raw) -> Result<bool, ParseError> {
    if scan.unfinished && scan.end(input).is_none() {
        return Ok(false);
    }
    let parsed = match parse(kind, input, raw) {
        Err(ParseError::FieldName) if has_fold(input) => parse_folded(kind, input, raw),
        parsed => parsed,
    };
    if parsed == Err(ParseError::Incomplete) {
        scan.end(input);
        scan.wait();
        return Ok(false);
    }
    input.advance(parsed?);
    *scan = Scan::default();
    Ok(true)
}

/// Returns the head's length.
fn parse(kind: Kind, input: &[u8], raw: &mut Raw) -> Result<usize, ParseError> {
    let mut reader = Reader::new(input);
    raw.start = if kind == Kind::Request { reader.request_line()? } else { reader.status_line()? };
    let start_bytes = reader.position();
    for _ in 0..=FIELDS_MAX {
        match reader.field_line()? {
            Some(FieldLine { name, value, span: Some(line) }) => raw.add(kind, name, value, line)?,
            Some(_) => return parse_rewritten(kind, input, start_bytes, raw),
            None => {
                // Copied, because a slice would keep the whole read buffer for as long as the request is held.
                return Ok(raw.fields.store(&input[..reader.position()]).range().len());
            }
        }
    }
    Err(ParseError::TooManyFields)
}

#[cold]
fn parse_folded(kind: Kind, input: &[u8], raw: &mut Raw) -> Result<usize, ParseError> {
    let end = Scan::default().end(input).ok_or(ParseError::Incomplete)?;
    let unfolded = unfold(&input[..end]).ok_or(ParseError::FieldName)?;
    *raw = Raw::default();
    match parse(kind, &unfolded, raw) {
        Err(ParseError::Incomplete) => Err(ParseError::FieldName),
        parsed => parsed.map(|_| end),
    }
}

/// Parses a copy in which every header's line has the usual blanks and ending.
#[cold]
fn parse_rewritten(kind: Kind, input: &[u8], start_bytes: usize, raw: &mut Raw) -> Result<usize, ParseError> {
    let (start, fields) = input.split_at(start_bytes);
    let mut rewritten = start.to_vec();
    let mut reader = Reader::new(fields);
    for _ in 0..=FIELDS_MAX {
        let Some(FieldLine { name, value, .. }) = reader.field_line()? else { break };
        [name, b": ", value, b"\r\n"].iter().for_each(|piece| rewritten.extend_from_slice(piece));
    }
    rewritten.extend_from_slice(b"\r\n");
    *raw = Raw::default();
    parse(kind, &rewritten, raw)?;
    Ok(start_bytes + reader.position())
}

impl Raw {
    /// Indexes a header. `line` refers to the copy of the head, which is stored at the start of the buffer.
    #[inline]
    fn add(&mut self, kind: Kind, spelled: &[u8], value: &[u8], line: Span) -> Result<(), ParseError> {
        let name_bytes = u16::try_from(spelled.len()).map_err(|_| ParseError::FieldName)?;
        let name = Name::of(spelled);
        if !self.framing.read(name, value) {
            return Ok(());
        }
        if name == Name::Host && kind == Kind::Request {
            let end = line.range().end - "\r\n".len();
            self.host = Some(Span::of(end - value.len()..end));
        } else {
            self.fields.index_line(line, name, name_bytes, false);
        }
        Ok(())
    }
}
