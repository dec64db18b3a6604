//! Parses a head. Names and values are slices of a single copy of it.

use super::fields::Framing;
use super::limits::{FIELDS_MAX, FIELDS_USUAL};
use super::lines::{Scan, has_fold, unfold};
use crate::message::raw_head::{self, RawHead};
use bytes::{Buf, Bytes, BytesMut};
use http::header::{CONTENT_LENGTH, HOST};
use http::header::{HeaderMap, HeaderName, HeaderValue};
use std::mem::MaybeUninit;

/// Fields that a proxy adds to most heads.
const FIELDS_ADDED: usize = 2;

/// Which kind of head is expected.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Request,
    Response,
}

/// A head in its parts.
pub(super) struct Raw {
    /// A request's method or a response's status code. `second` is a request's target.
    pub(super) first: Bytes,
    pub(super) second: Bytes,
    pub(super) minor_version: u8,
    pub(super) fields: HeaderMap,
    pub(super) framing: Framing,
    pub(super) whole: RawHead,
    /// Whether we would write each name as it came.
    pub(super) is_canonical: bool,
}

/// Why a head cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ParseError {
    Byte,
    FieldName,
    Version,
    TooManyFields,
}

/// Takes a complete head from the front of `input`. Leading empty lines must already be removed.
pub(super) fn head(kind: Kind, input: &mut BytesMut, scan: &mut Scan) -> Result<Option<Raw>, ParseError> {
    let mut end = None;
    if scan.unfinished {
        end = scan.end(input);
        if end.is_none() {
            return Ok(None);
        }
    }
    let mut table = Table::new();
    match spans(kind, input, &mut table) {
        Ok(Some(spans)) => {
            *scan = Scan::default();
            // Copied: a slice would keep the whole buffer for as long as the
            // request is held, for a head of a few hundred bytes.
            let head = Bytes::copy_from_slice(&input[..spans.length]);
            input.advance(spans.length);
            build(head, &spans, &table).map(Some)
        }
        Ok(None) => {
            scan.end(input);
            scan.wait();
            Ok(None)
        }
        Err(ParseError::FieldName) if has_fold(input) => {
            let Some(end) = end.or_else(|| Scan::default().end(input)) else {
                scan.end(input);
                scan.wait();
                return Ok(None);
            };
            *scan = Scan::default();
            folded(kind, input, end)
        }
        Err(fault) => Err(fault),
    }
}

fn folded(kind: Kind, input: &mut BytesMut, end: usize) -> Result<Option<Raw>, ParseError> {
    let whole = Bytes::from(unfold(&input[..end]).ok_or(ParseError::FieldName)?);
    let mut table = Table::new();
    let spans = spans(kind, &whole, &mut table)?.ok_or(ParseError::FieldName)?;
    input.advance(end);
    build(whole, &spans, &table).map(Some)
}

/// Where the parts of a head lie.
struct Spans {
    length: usize,
    first: Span,
    second: Span,
    minor_version: u8,
}

type Span = (u32, u32);

/// Names and values of fields: on the stack unless there are many.
struct Table {
    usual: [(Span, Span); FIELDS_USUAL],
    many: Vec<(Span, Span)>,
    count: usize,
}

impl Table {
    fn new() -> Table {
        Table { usual: [((0, 0), (0, 0)); FIELDS_USUAL], many: Vec::new(), count: 0 }
    }

    fn fill(&mut self, pairs: impl ExactSizeIterator<Item = (Span, Span)>) {
        self.count = pairs.len();
        if self.count > FIELDS_USUAL {
            self.many.extend(pairs);
        } else {
            self.usual.iter_mut().zip(pairs).for_each(|(slot, pair)| *slot = pair);
        }
    }

    fn pairs(&self) -> &[(Span, Span)] {
        if self.count > FIELDS_USUAL { &self.many } else { &self.usual[..self.count] }
    }
}

fn spans(kind: Kind, input: &[u8], table: &mut Table) -> Result<Option<Spans>, ParseError> {
    let mut fields = [const { MaybeUninit::uninit() }; FIELDS_USUAL];
    match spans_within(kind, input, &mut fields, table) {
        Err(ParseError::TooManyFields) => {
            let mut fields = Vec::new();
            fields.resize_with(FIELDS_MAX, MaybeUninit::uninit);
            spans_within(kind, input, &mut fields, table)
        }
        Err(ParseError::Byte) if kind == Kind::Request => {
            spans(kind, &mask_target(input).ok_or(ParseError::Byte)?, table)
        }
        found => found,
    }
}

/// A copy of `input` with ASCII in place of the target's high bytes, if it has
/// any. httparse accepts only UTF-8 there, but clients send Latin-1 too. Spans
/// found in the copy are valid in the original.
#[cold]
fn mask_target(input: &[u8]) -> Option<Vec<u8>> {
    let mut words = input.split(|byte| *byte == b'\n').next()?.split(|byte| *byte == b' ');
    let start = words.next()?.len() + 1;
    let target = words.next().filter(|target| !target.is_ascii())?;
    let mut masked = input.to_vec();
    masked[start..][..target.len()].iter_mut().filter(|byte| !byte.is_ascii()).for_each(|byte| *byte = b'x');
    Some(masked)
}

fn spans_within<'i>(
    kind: Kind,
    input: &'i [u8],
    fields: &mut [MaybeUninit<httparse::Header<'i>>],
    table: &mut Table,
) -> Result<Option<Spans>, ParseError> {
    let config = httparse::ParserConfig::default();
    let (parsed, first, second, version, fields) = match kind {
        Kind::Request => {
            let mut request = httparse::Request::new(&mut []);
            let parsed = config.parse_request_with_uninit_headers(&mut request, input, fields);
            (parsed, request.method, request.path, request.version, &*request.headers)
        }
        Kind::Response => {
            let mut response = httparse::Response::new(&mut []);
            let parsed = config.parse_response_with_uninit_headers(&mut response, input, fields);
            // The status code's digits follow "HTTP/1.x ".
            let code = input.get(9..12).and_then(|code| std::str::from_utf8(code).ok());
            (parsed, code, Some(""), response.version, &*response.headers)
        }
    };
    let length = match parsed {
        Ok(httparse::Status::Complete(length)) => length,
        Ok(httparse::Status::Partial) => return Ok(None),
        Err(httparse::Error::HeaderName) => return Err(ParseError::FieldName),
        Err(httparse::Error::Version) => return Err(ParseError::Version),
        Err(httparse::Error::TooManyHeaders) => return Err(ParseError::TooManyFields),
        Err(_) => return Err(ParseError::Byte),
    };
    let base = input.as_ptr() as usize;
    let span = |part: &[u8]| {
        let start = (part.as_ptr() as usize).wrapping_sub(base);
        if part.is_empty() { (0, 0) } else { (start as u32, (start + part.len()) as u32) }
    };
    table.fill(fields.iter().map(|field| (span(field.name.as_bytes()), span(field.value))));
    let first = first.unwrap_or("");
    let second = second.unwrap_or("");
    let first = span(first.as_bytes());
    let second = span(second.as_bytes());
    Ok(Some(Spans { length, first, second, minor_version: version.unwrap_or(1) }))
}

fn build(head: Bytes, spans: &Spans, table: &Table) -> Result<Raw, ParseError> {
    let slice = |(start, end): Span| head.slice(start as usize..end as usize);
    // Reserve space for the headers that the proxy adds.
    let mut fields = HeaderMap::with_capacity(table.count + FIELDS_ADDED);
    let mut framing = Framing::default();
    let mut is_canonical = true;
    for &((start, colon), value) in table.pairs() {
        let written = &head[start as usize..colon as usize];
        let name = HeaderName::from_bytes(written).map_err(|_| ParseError::FieldName)?;
        // We write these two anew in any case.
        is_canonical = is_canonical && (name == HOST || name == CONTENT_LENGTH || raw_head::is_canonical(written));
        // An empty value needs its place in the head too, for `RawHead` to find the name.
        let value = if value == (0, 0) { (colon + 1, colon + 1) } else { value };
        let value = HeaderValue::from_maybe_shared(slice(value)).map_err(|_| ParseError::Byte)?;
        if framing.read(&name, &value) {
            fields.try_append(name, value).map_err(|_| ParseError::TooManyFields)?;
        }
    }
    let first = slice(spans.first);
    let second = slice(spans.second);
    Ok(Raw { first, second, minor_version: spans.minor_version, fields, framing, whole: RawHead(head), is_canonical })
}
