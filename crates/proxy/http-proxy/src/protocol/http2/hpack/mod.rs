//! HPACK header compression (RFC 7541).

mod decode;
mod discard;
mod encode;
mod fixed;
mod huffman;
mod line;

pub(crate) use decode::Decoder;
pub(crate) use discard::Discard;
pub(crate) use encode::Encoder;
pub(crate) use line::{Line, Role};

/// The initial dynamic table size, in bytes (RFC 9113, 6.5.2).
pub(crate) const TABLE_BYTES: usize = 4096;

/// A field's overhead in the size of tables and header lists.
pub(crate) const LINE_BYTES: usize = 32;

/// Extends `hash` with `text`, eight bytes at a time. The last eight may overlap the previous ones.
fn fold(hash: u64, text: &[u8]) -> u64 {
    const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |hash: u64, more: u64| (hash ^ more).wrapping_mul(SPREAD).rotate_left(29);
    let mut hash = mix(hash, text.len() as u64);
    let Some(last) = text.last_chunk::<8>() else {
        let short = text.iter().fold(0, |short, byte| short << 8 | u64::from(*byte));
        return mix(hash, short);
    };
    for eight in text.as_chunks::<8>().0 {
        hash = mix(hash, u64::from_le_bytes(*eight));
    }
    mix(hash, u64::from_le_bytes(*last))
}

#[cfg(test)]
mod tests;
