//! The HPACK encoder. It skips Huffman coding, which costs more CPU than it saves, and indexes a
//! header only when it repeats.

use super::{LINE_BYTES, TABLE_BYTES, fixed, fold};
use crate::message::fields::Field;
use crate::message::name::{Name, Names};
use std::collections::VecDeque;

/// Most entries in the dynamic table.
const LINES_MAX: usize = 48;
/// The largest field that is indexed.
const LINE_BYTES_MAX: usize = 512;
/// Slots in the hash table that detects repeated fields.
const SLOTS: usize = 64;

/// Encodes the header blocks of one direction of a connection, in order.
pub(crate) struct Encoder {
    /// The dynamic table, newest first.
    table: VecDeque<Box<[u8]>>,
    bytes: usize,
    bytes_max: usize,
    /// A pending table size update: the lowest size since the last update, and the current one.
    resized: Option<(usize, usize)>,
    /// The number of fields indexed so far, which identifies the newest.
    added: u32,
    slots: Vec<Slot>,
}

/// The last field seen with a given hash.
#[derive(Clone, Copy, Default)]
struct Slot {
    hash: u32,
    /// The field's insertion number; 0 if it was seen once and is not indexed.
    number: u32,
}

impl Encoder {
    pub(crate) fn new() -> Encoder {
        Encoder { table: VecDeque::new(), bytes: 0, bytes_max: TABLE_BYTES, resized: None, added: 0, slots: Vec::new() }
    }

    /// Applies the peer's SETTINGS_HEADER_TABLE_SIZE.
    pub(crate) fn resize(&mut self, bytes_max: usize) {
        let bytes_max = bytes_max.min(TABLE_BYTES);
        if bytes_max == self.bytes_max && self.resized.is_none() {
            return;
        }
        let least = self.resized.map_or(bytes_max, |(least, _)| least.min(bytes_max));
        self.resized = Some((least, bytes_max));
        self.bytes_max = bytes_max;
        self.shrink(0);
    }

    /// Starts a block, with any pending table size update.
    pub(crate) fn begin(&mut self, out: &mut Vec<u8>) {
        if let Some((least, now)) = self.resized.take() {
            if least < now {
                integer(out, 0x20, 5, least);
            }
            integer(out, 0x20, 5, now);
        }
    }

    /// Writes a field from the static table.
    pub(crate) fn known(&mut self, out: &mut Vec<u8>, number: usize) {
        integer(out, 0x80, 7, number);
    }

    #[inline]
    pub(crate) fn field(&mut self, out: &mut Vec<u8>, Field { name, spelled, value, is_sensitive }: Field<'_>) {
        // These either vary per message or are secrets, which indexing would expose to guessing.
        const UNINDEXED: Names = Names::of(&[
            Name::Authorization,
            Name::ContentLength,
            Name::Cookie,
            Name::ProxyAuthorization,
            Name::SetCookie,
        ]);
        if is_sensitive {
            literal(out, 0x10, 4, spelled, value);
        } else if UNINDEXED.has(name) {
            literal(out, 0, 4, spelled, value);
        } else {
            self.line(out, spelled, value);
        }
    }

    /// Writes a field whose name is in any case, and indexes it if it repeats.
    pub(crate) fn line(&mut self, out: &mut Vec<u8>, name: &[u8], value: &[u8]) {
        let bytes = name.len() + value.len() + LINE_BYTES;
        if bytes > LINE_BYTES_MAX.min(self.bytes_max) {
            return literal(out, 0, 4, name, value);
        }
        if self.slots.is_empty() {
            self.slots = vec![Slot::default(); SLOTS];
        }
        let hash = hash(name, value);
        let at = hash as usize % SLOTS;
        let slot = self.slots[at];
        if slot.hash != hash {
            self.slots[at] = Slot { hash, number: 0 };
            return literal(out, 0, 4, name, value);
        }
        let age = self.added.wrapping_sub(slot.number) as usize;
        if slot.number != 0
            && let Some(line) = self.table.get(age)
            && is(line, name, value)
        {
            return integer(out, 0x80, 7, fixed::COUNT + 1 + age);
        }
        // This is the second occurrence, so index it.
        literal(out, 0x40, 6, name, value);
        self.shrink(bytes);
        if self.table.len() >= LINES_MAX {
            self.drop_oldest();
        }
        self.table.push_front([name, b":", value].concat().into());
        self.bytes += bytes;
        self.added = self.added.wrapping_add(1).max(1);
        self.slots[at].number = self.added;
    }

    fn shrink(&mut self, more: usize) {
        while self.bytes + more > self.bytes_max && self.drop_oldest() {}
    }

    fn drop_oldest(&mut self) -> bool {
        let oldest = self.table.pop_back();
        self.bytes -= oldest.as_ref().map_or(0, |line| line.len() - 1 + LINE_BYTES);
        oldest.is_some()
    }
}

/// Compares a table entry, stored as `name:value`.
fn is(line: &[u8], name: &[u8], value: &[u8]) -> bool {
    line.strip_prefix(name).and_then(|rest| rest.strip_prefix(b":")) == Some(value)
}

fn hash(name: &[u8], value: &[u8]) -> u32 {
    (fold(fold(0, name), value) >> 32) as u32
}

/// Writes a literal field, with an indexed name if the static table has it.
fn literal(out: &mut Vec<u8>, mark: u8, bits: u32, name: &[u8], value: &[u8]) {
    let number = fixed::number(name);
    integer(out, mark, bits, number);
    if number == 0 {
        integer(out, 0, 7, name.len());
        out.extend(name.iter().map(u8::to_ascii_lowercase));
    }
    integer(out, 0, 7, value.len());
    out.extend_from_slice(value);
}

/// An integer in the low bits of the first byte, whose others are `mark`.
fn integer(out: &mut Vec<u8>, mark: u8, bits: u32, value: usize) {
    let most = (1_usize << bits) - 1;
    if value < most {
        return out.push(mark | value as u8);
    }
    out.push(mark | most as u8);
    let mut rest = value - most;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}
