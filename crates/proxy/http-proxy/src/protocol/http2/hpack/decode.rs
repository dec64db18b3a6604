//! The HPACK decoder.

use super::line::{Line, Role};
use super::{TABLE_BYTES, fixed, huffman};
use crate::message::{fields, spelling};
use std::cell::Cell;
use std::collections::VecDeque;

/// Most continuation bytes of an integer, which covers any length that we accept.
pub(super) const INTEGER_BYTES_MAX: usize = 4;

/// A compression error, which is fatal to the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Broken;

/// The capacity that [`LITERAL`] keeps between heads.
const TEXT_BYTES_KEPT: usize = 16 << 10;

thread_local! {
    /// The buffer in which a literal line is decoded.
    static LITERAL: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Decodes the header blocks of one direction of a connection, in order.
pub(crate) struct Decoder {
    /// The dynamic table, newest first.
    table: VecDeque<Entry>,
    bytes: usize,
    bytes_max: usize,
}

pub(super) type Entry = Line<Box<[u8]>>;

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
        Decoder { table: VecDeque::new(), bytes: 0, bytes_max: TABLE_BYTES }
    }

    /// Decodes a whole block, passing each field to `take`. It stops early only on an error.
    pub(crate) fn read(&mut self, block: &[u8], take: &mut impl FnMut(Line<&[u8]>)) -> Result<(), Broken> {
        let mut text = LITERAL.try_with(Cell::take).unwrap_or_default();
        let read = self.read_all(block, &mut text, take);
        if text.capacity() <= TEXT_BYTES_KEPT {
            let _ = LITERAL.try_with(|kept| kept.set(text));
        }
        read
    }

    fn read_all(
        &mut self,
        mut block: &[u8],
        text: &mut Vec<u8>,
        take: &mut impl FnMut(Line<&[u8]>),
    ) -> Result<(), Broken> {
        let mut begun = false;
        while let Some(&first) = block.first() {
            if first & 0x80 != 0 {
                let entry = self.entry(integer(&mut block, 7)?)?;
                take(entry.with(&entry.text));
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
                let line = self.literal(&mut block, kind, bits, text)?;
                take(line);
                if kind == Kind::Kept {
                    self.add(line);
                }
            }
            begun = true;
        }
        Ok(())
    }

    fn literal<'t>(
        &self,
        block: &mut &[u8],
        kind: Kind,
        bits: u32,
        text: &'t mut Vec<u8>,
    ) -> Result<Line<&'t [u8]>, Broken> {
        text.clear();
        let role = match integer(block, bits)? {
            0 => {
                string(block, text)?;
                let role = Role::of(text);
                spelling::capitalize(text);
                role
            }
            number => {
                let entry = self.entry(number)?;
                text.extend_from_slice(entry.name());
                entry.role
            }
        };
        let name_bytes = text.len();
        text.extend_from_slice(b": ");
        string(block, text)?;
        let has_valid_value = fields::is_value(&text[name_bytes + 2..]);
        text.extend_from_slice(b"\r\n");
        Ok(Line { text, name_bytes: name_bytes as u32, role, has_valid_value, is_sensitive: kind == Kind::Never })
    }

    /// Looks up the static table, and the dynamic one, whose indices follow.
    #[inline]
    fn entry(&self, number: usize) -> Result<&Entry, Broken> {
        let entry = match number.checked_sub(fixed::COUNT + 1) {
            Some(age) => self.table.get(age),
            None => fixed::line(number),
        };
        entry.ok_or(Broken)
    }

    fn add(&mut self, line: Line<&[u8]>) {
        let bytes = line.bytes();
        self.shrink(bytes);
        if bytes <= self.bytes_max {
            self.bytes += bytes;
            self.table.push_front(line.with(line.text.into()));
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

/// Decodes a string literal, and appends it to `text`.
fn string(block: &mut &[u8], text: &mut Vec<u8>) -> Result<(), Broken> {
    let is_huffman = block.first().ok_or(Broken)? & 0x80 != 0;
    let length = integer(block, 7)?;
    let written = block.split_off(..length).ok_or(Broken)?;
    if is_huffman {
        return huffman::decode(written, text).ok_or(Broken);
    }
    text.extend_from_slice(written);
    Ok(())
}

/// An integer that begins in the low bits of the first byte (RFC 7541, 5.1).
#[inline]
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
