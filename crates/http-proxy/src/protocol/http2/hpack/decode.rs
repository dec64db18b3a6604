//! The HPACK decoder.

use super::fixed;
use super::huffman;
use super::known::{self, Lines};
use super::line::{Line, Name};
use super::{LINE_BYTES, TABLE_BYTES};
use bytes::Bytes;
use std::collections::VecDeque;

/// Most continuation bytes of an integer, which covers any length that we accept.
pub(super) const INTEGER_BYTES_MAX: usize = 4;

/// A compression error, which is fatal to the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Broken;

/// The capacity that the string buffer keeps between heads.
const TEXT_BYTES_KEPT: usize = 16 << 10;

/// Decodes the header blocks of one direction of a connection, in order.
pub(crate) struct Decoder {
    /// The dynamic table, newest first.
    table: VecDeque<Entry>,
    bytes: usize,
    bytes_max: usize,
    /// A buffer for Huffman-decoded strings.
    text: Vec<u8>,
}

struct Entry {
    line: Line,
    name_bytes: usize,
    value_bytes: usize,
}

impl Entry {
    fn bytes(&self) -> usize {
        self.name_bytes + self.value_bytes + LINE_BYTES
    }
}

/// A literal field's indexing mode.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// With incremental indexing.
    Kept,
    Once,
    /// Never indexed.
    Never,
}

impl Decoder {
    pub(crate) fn new() -> Decoder {
        Decoder { table: VecDeque::new(), bytes: 0, bytes_max: TABLE_BYTES, text: Vec::new() }
    }

    /// Decodes a whole block, passing each field and its list size to `take`. It stops early only on an error.
    pub(crate) fn read(&mut self, block: &[u8], take: &mut impl FnMut(Line, usize)) -> Result<(), Broken> {
        let read = known::with(|known| self.read_all(block, known, take));
        if self.text.capacity() > TEXT_BYTES_KEPT {
            self.text = Vec::new();
        }
        read
    }

    fn read_all(
        &mut self,
        mut block: &[u8],
        known: &mut Lines,
        take: &mut impl FnMut(Line, usize),
    ) -> Result<(), Broken> {
        let mut begun = false;
        while let Some(&first) = block.first() {
            if first & 0x80 != 0 {
                let number = integer(&mut block, 7)?;
                match fixed::line(number) {
                    Some(known) => take(known.line.clone(), known.name_bytes + known.value_bytes + LINE_BYTES),
                    None => {
                        let entry = self.entry(number).ok_or(Broken)?;
                        take(entry.line.clone(), entry.bytes());
                    }
                }
            } else if first & 0xe0 == 0x20 {
                // Only before the first line (RFC 7541, 4.2).
                let bytes_max = integer(&mut block, 5)?;
                if begun || bytes_max > TABLE_BYTES {
                    return Err(Broken);
                }
                self.bytes_max = bytes_max;
                self.shrink(0);
                continue;
            } else {
                let (kind, bits) = match first & 0x70 {
                    0x40.. => (Kind::Kept, 6),
                    0x10 => (Kind::Never, 4),
                    _ => (Kind::Once, 4),
                };
                let entry = self.literal(&mut block, kind, bits, known)?;
                if kind == Kind::Kept {
                    take(entry.line.clone(), entry.bytes());
                    self.add(entry);
                } else {
                    let bytes = entry.bytes();
                    take(entry.line, bytes);
                }
            }
            begun = true;
        }
        Ok(())
    }

    fn literal(&mut self, block: &mut &[u8], kind: Kind, bits: u32, known: &mut Lines) -> Result<Entry, Broken> {
        let number = integer(block, bits)?;
        let from = *block;
        let name = if number == 0 { Some(skip_text(block)?) } else { None };
        let value = skip_text(block)?;
        let written = &from[..from.len() - block.len()];
        // A dynamic table index changes its meaning, so it cannot be a cache key.
        let lasting = number <= fixed::COUNT && kind != Kind::Never;
        if lasting && let Some((line, name_bytes, value_bytes)) = known.find(number, written) {
            return Ok(Entry { line: line.clone(), name_bytes, value_bytes });
        }
        let (name, name_bytes) = match name {
            Some(text) => {
                let text = text.decoded(&mut self.text)?;
                (Name::parse(text), text.len())
            }
            None => match fixed::line(number) {
                Some(known) => (known.name.clone(), known.name_bytes),
                None => {
                    let entry = self.entry(number).ok_or(Broken)?;
                    (entry.line.name(), entry.name_bytes)
                }
            },
        };
        let value = value.decoded(&mut self.text)?;
        let value_bytes = value.len();
        let secret = kind == Kind::Never;
        let mut line = Line::new(name, Bytes::copy_from_slice(value));
        if let Line::Field(_, value) = &mut line
            && secret
        {
            value.set_sensitive(true);
        }
        if lasting && !is_private(&line) {
            known.keep(number, written, &line, name_bytes, value_bytes);
        }
        Ok(Entry { line, name_bytes, value_bytes })
    }

    /// Looks up the dynamic table, whose indices follow the static table's.
    fn entry(&self, number: usize) -> Option<&Entry> {
        self.table.get(number.checked_sub(fixed::COUNT + 1)?)
    }

    fn add(&mut self, entry: Entry) {
        let bytes = entry.bytes();
        self.shrink(bytes);
        if bytes <= self.bytes_max {
            self.bytes += bytes;
            self.table.push_front(entry);
        }
    }

    /// Has the effect of adding an entry larger than the table (RFC 7541, 4.4).
    pub(super) fn clear_table(&mut self) {
        self.shrink(TABLE_BYTES + 1);
    }

    /// Evicts the oldest entries until `more` bytes fit.
    fn shrink(&mut self, more: usize) {
        while self.bytes + more > self.bytes_max
            && let Some(oldest) = self.table.pop_back()
        {
            self.bytes -= oldest.bytes();
        }
    }
}

/// True for credentials, which must stay out of the cache that connections share.
fn is_private(line: &Line) -> bool {
    use http::header::{AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION, SET_COOKIE};
    matches!(line, Line::Field(name, _) if [AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION, SET_COOKIE].contains(name))
}

/// An encoded string literal.
struct Text<'b> {
    written: &'b [u8],
    huffman: bool,
}

impl<'b> Text<'b> {
    /// The decoded string.
    fn decoded<'t>(&self, space: &'t mut Vec<u8>) -> Result<&'t [u8], Broken>
    where
        'b: 't,
    {
        if !self.huffman {
            return Ok(self.written);
        }
        space.clear();
        huffman::decode(self.written, space).ok_or(Broken)?;
        Ok(space)
    }
}

/// Consumes a string literal without decoding it.
fn skip_text<'b>(block: &mut &'b [u8]) -> Result<Text<'b>, Broken> {
    let huffman = block.first().ok_or(Broken)? & 0x80 != 0;
    let length = integer(block, 7)?;
    let (written, rest) = block.split_at_checked(length).ok_or(Broken)?;
    *block = rest;
    Ok(Text { written, huffman })
}

/// An integer that begins in the low bits of the first byte (RFC 7541, 5.1).
pub(super) fn integer(block: &mut &[u8], bits: u32) -> Result<usize, Broken> {
    let (first, mut rest) = block.split_first().ok_or(Broken)?;
    let most = (1_usize << bits) - 1;
    let mut value = usize::from(*first) & most;
    if value == most {
        let mut shift = 0;
        loop {
            let (next, after) = rest.split_first().ok_or(Broken)?;
            rest = after;
            value += usize::from(next & 0x7f) << shift;
            if next & 0x80 == 0 {
                break;
            }
            shift += 7;
            if shift >= 7 * INTEGER_BYTES_MAX {
                return Err(Broken);
            }
        }
    }
    *block = rest;
    Ok(value)
}
