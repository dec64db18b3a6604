//! Skips an oversized header block in bounded memory. The dynamic table is kept
//! in step, so the connection's other streams are unaffected.

use super::TABLE_BYTES;
use super::decode::{Broken, Decoder, INTEGER_BYTES_MAX, integer};

/// A longer string cannot fit the table: a Huffman code has at most 30 bits.
const STRING_BYTES_MAX: usize = 4 * TABLE_BYTES;

/// Progress through one block.
#[derive(Default)]
pub(crate) struct Discard {
    /// The start of an incomplete field: at most two strings.
    partial: Vec<u8>,
    /// Remaining bytes of a string that is being skipped.
    skip: usize,
    /// The skipped string is a name, so its value must be skipped too.
    value_follows: bool,
}

/// Why a field cannot be consumed.
enum Stop {
    Incomplete,
    Broken,
}

impl Discard {
    /// Consumes the next fragment of the block.
    pub(crate) fn feed(&mut self, decoder: &mut Decoder, fragment: &[u8]) -> Result<(), Broken> {
        let input = [&self.partial, fragment].concat();
        let mut rest = &input[..];
        loop {
            let skipped = self.skip.min(rest.len());
            self.skip -= skipped;
            rest = &rest[skipped..];
            match self.field(decoder, rest) {
                Ok(after) => rest = after,
                Err(Stop::Incomplete) => break,
                Err(Stop::Broken) => return Err(Broken),
            }
        }
        self.partial = rest.to_vec();
        Ok(())
    }

    /// True between two fields, where the block may end.
    pub(crate) fn is_complete(&self) -> bool {
        self.partial.is_empty() && self.skip == 0 && !self.value_follows
    }

    /// Consumes a field, or its start up to a long string. Returns the rest.
    fn field<'i>(&mut self, decoder: &mut Decoder, input: &'i [u8]) -> Result<&'i [u8], Stop> {
        let mut rest = input;
        if self.value_follows {
            self.skip = number(&mut rest, 7)?;
            self.value_follows = false;
            return Ok(rest);
        }
        let (bits, is_literal, changes_table) = match input.first().ok_or(Stop::Incomplete)? {
            0x80.. => (7, false, false),
            0x40.. => (6, true, true),
            0x20.. => (5, false, true),
            _ => (4, true, false),
        };
        let has_name = number(&mut rest, bits)? == 0;
        let strings = if is_literal { 1 + usize::from(has_name) } else { 0 };
        for following in (0..strings).rev() {
            let length = number(&mut rest, 7)?;
            if length > STRING_BYTES_MAX {
                if changes_table {
                    decoder.clear_table();
                }
                self.skip = length;
                self.value_follows = following > 0;
                return Ok(rest);
            }
            rest = rest.get(length..).ok_or(Stop::Incomplete)?;
        }
        if changes_table {
            decoder.read(&input[..input.len() - rest.len()], &mut |_| {}).map_err(|Broken| Stop::Broken)?;
        }
        Ok(rest)
    }
}

fn number(input: &mut &[u8], bits: u32) -> Result<usize, Stop> {
    integer(input, bits).map_err(|Broken| if input.len() > INTEGER_BYTES_MAX { Stop::Broken } else { Stop::Incomplete })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discarding_leaves_the_same_table_as_decoding() {
        let long = [&b"\x7f\x80\x80\x01"[..], &[b'x'; 127 + (1 << 14)]].concat();
        for kind in [b"\x00", b"\x40"] {
            for (name, value) in [(&long[..], &b"\x01v"[..]), (b"\x01n", &long), (&long, &long)] {
                let block = [b"\x40\x01a\x01b\xbe", &kind[..], name, value, b"\x40\x01c\x01d"].concat();
                for step in [1, 7, block.len()] {
                    let mut read = Decoder::new();
                    let mut skipped = Decoder::new();
                    let mut discard = Discard::default();
                    read.read(&block, &mut |_| {}).unwrap();
                    block.chunks(step).for_each(|fragment| discard.feed(&mut skipped, fragment).unwrap());
                    assert!(discard.is_complete());
                    let [read, skipped] = [read, skipped].map(|mut decoder| {
                        let mut table = Vec::new();
                        let _ = decoder.read(b"\xbe\xbf\xc0", &mut |line| table.push(line.with(line.text.to_vec())));
                        table
                    });
                    assert_eq!(read.len(), if kind == b"\x40" { 1 } else { 2 });
                    assert_eq!(read, skipped);
                }
            }
        }
    }
}
