//! The HPACK encoder. It skips Huffman coding, which costs more CPU than it saves, and indexes a
//! header only when it repeats.

use super::fixed;
use super::{LINE_BYTES, TABLE_BYTES, fold};
use http::HeaderValue;
use std::collections::VecDeque;

/// Lines of the table at most: small, since each is looked for among all.
const LINES_MAX: usize = 48;
/// Longest line that becomes part of it.
const LINE_BYTES_MAX: usize = 512;
/// Places by which lines are found, and known to have been said before.
const PLACES: usize = 64;

/// Writes the heads of one direction of a connection, in their order.
pub(crate) struct Encoder {
    /// The newest first.
    table: VecDeque<Box<[u8]>>,
    bytes: usize,
    bytes_max: usize,
    /// What the other side is yet to be told of its size: the least since it
    /// was told, and what it is now.
    resized: Option<(usize, usize)>,
    /// Lines that have been added; the newest has this number.
    added: u32,
    places: Vec<Place>,
}

/// By a line's hash.
#[derive(Clone, Copy, Default)]
struct Place {
    hash: u32,
    /// The line's number in the order of all that were added; 0: it is not in
    /// the table, but was said.
    number: u32,
}

impl Encoder {
    pub(crate) fn new() -> Encoder {
        Encoder {
            table: VecDeque::new(),
            bytes: 0,
            bytes_max: TABLE_BYTES,
            resized: None,
            added: 0,
            places: Vec::new(),
        }
    }

    /// The other side has room for so much.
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

    /// Before the first line of a head.
    pub(crate) fn begin(&mut self, out: &mut Vec<u8>) {
        if let Some((least, now)) = self.resized.take() {
            if least < now {
                integer(out, 0x20, 5, least);
            }
            integer(out, 0x20, 5, now);
        }
    }

    /// A line that everybody knows in full.
    pub(crate) fn known(&mut self, out: &mut Vec<u8>, number: usize) {
        integer(out, 0x80, 7, number);
    }

    /// A field.
    pub(crate) fn field(&mut self, out: &mut Vec<u8>, name: &str, value: &HeaderValue) {
        if value.is_sensitive() {
            return literal(out, 0x10, 4, name, value.as_bytes());
        }
        match name {
            // Those say something else each time, or what nobody should find
            // out by trying.
            "authorization" | "content-length" | "cookie" | "proxy-authorization" | "set-cookie" => {
                literal(out, 0, 4, name, value.as_bytes());
            }
            _ => self.line(out, name, value.as_bytes()),
        }
    }

    /// A line that may be said again.
    pub(crate) fn line(&mut self, out: &mut Vec<u8>, name: &str, value: &[u8]) {
        let bytes = name.len() + value.len() + LINE_BYTES;
        if bytes > LINE_BYTES_MAX.min(self.bytes_max) {
            return literal(out, 0, 4, name, value);
        }
        if self.places.is_empty() {
            self.places = vec![Place::default(); PLACES];
        }
        let hash = hash(name.as_bytes(), value);
        let at = hash as usize % PLACES;
        let place = self.places[at];
        if place.hash != hash {
            self.places[at] = Place { hash, number: 0 };
            return literal(out, 0, 4, name, value);
        }
        let age = self.added.wrapping_sub(place.number) as usize;
        if place.number != 0
            && let Some(line) = self.table.get(age)
            && is(line, name, value)
        {
            return integer(out, 0x80, 7, fixed::COUNT + 1 + age);
        }
        // It was said before: from now on it is known.
        literal(out, 0x40, 6, name, value);
        self.shrink(bytes);
        if self.table.len() >= LINES_MAX {
            self.drop_oldest();
        }
        self.table.push_front([name.as_bytes(), b":", value].concat().into());
        self.bytes += bytes;
        self.added = self.added.wrapping_add(1).max(1);
        self.places[at].number = self.added;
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

/// A line of the table: name and value, with a colon between them.
fn is(line: &[u8], name: &str, value: &[u8]) -> bool {
    line.len() == name.len() + 1 + value.len() && line.starts_with(name.as_bytes()) && line.ends_with(value)
}

fn hash(name: &[u8], value: &[u8]) -> u32 {
    (fold(fold(0, name), value) >> 32) as u32
}

/// A line in full, but for a name that everybody knows.
fn literal(out: &mut Vec<u8>, mark: u8, bits: u32, name: &str, value: &[u8]) {
    let number = fixed::number(name);
    integer(out, mark, bits, number);
    if number == 0 {
        text(out, name.as_bytes());
    }
    text(out, value);
}

fn text(out: &mut Vec<u8>, text: &[u8]) {
    integer(out, 0, 7, text.len());
    out.extend_from_slice(text);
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
