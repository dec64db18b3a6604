//! HPACK's Huffman code (RFC 7541, 5.2 and appendix B). It is canonical, so the code lengths determine the codes.

/// Each byte's code length in bits. The last is that of EOS.
#[rustfmt::skip]
const LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
     6, 10, 10, 12, 13,  6,  8, 11, 10, 10,  8, 11,  8,  6,  6,  6,
     5,  5,  5,  6,  6,  6,  6,  6,  6,  6,  7,  8, 15,  6, 12, 10,
    13,  6,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,
     7,  7,  7,  7,  7,  7,  7,  7,  8,  7,  8, 13, 19, 13, 14,  6,
    15,  5,  6,  5,  6,  5,  6,  6,  6,  5,  7,  7,  6,  6,  6,  5,
     6,  7,  6,  5,  5,  6,  7,  7,  7,  7,  7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
    30,
];

const BITS_MAX: usize = 30;
/// Codes up to this length are looked up at once.
const SHORT_BITS: usize = 10;
const END: u16 = 256;

struct Code {
    /// Indexed by the next bits: a byte and its code length, or length 0 for a longer code.
    short: [(u8, u8); 1 << SHORT_BITS],
    /// For each length: its first code, and the offset of its bytes in `ordered`.
    first: [u32; BITS_MAX + 1],
    offset: [u16; BITS_MAX + 1],
    count: [u16; BITS_MAX + 1],
    ordered: [u16; 257],
}

static CODE: Code = Code::new();

impl Code {
    const fn new() -> Code {
        let mut code = Code {
            short: [(0, 0); 1 << SHORT_BITS],
            first: [0; BITS_MAX + 1],
            offset: [0; BITS_MAX + 1],
            count: [0; BITS_MAX + 1],
            ordered: [0; 257],
        };
        let mut length = 1;
        let mut next = 0_u32;
        let mut placed = 0;
        while length <= BITS_MAX {
            next <<= 1;
            code.first[length] = next;
            code.offset[length] = placed;
            let mut byte = 0;
            while byte < LENGTHS.len() {
                if LENGTHS[byte] as usize == length {
                    if length <= SHORT_BITS {
                        let rest = SHORT_BITS - length;
                        let from = (next as usize) << rest;
                        let many = 1 << rest;
                        let mut at = 0;
                        while at < many {
                            code.short[from + at] = (byte as u8, length as u8);
                            at += 1;
                        }
                    }
                    code.ordered[placed as usize] = byte as u16;
                    placed += 1;
                    next += 1;
                }
                byte += 1;
            }
            code.count[length] = placed - code.offset[length];
            length += 1;
        }
        // Every sequence of bits begins with one code, and only one.
        assert!(next == 1 << BITS_MAX && placed == 257);
        code
    }
}

/// Appends the decoded string to `out`; `None` if the input is invalid.
pub(super) fn decode(coded: &[u8], out: &mut Vec<u8>) -> Option<()> {
    out.reserve(coded.len() * 8 / 5 + 1);
    // The next bits are the most significant.
    let mut bits = 0_u64;
    let mut have = 0_usize;
    let mut at = 0;
    loop {
        while have <= 56 && at < coded.len() {
            bits |= u64::from(coded[at]) << (56 - have);
            have += 8;
            at += 1;
        }
        let (byte, length) = CODE.short[(bits >> (64 - SHORT_BITS)) as usize];
        let length = usize::from(length);
        if length != 0 && length <= have {
            out.push(byte);
            bits <<= length;
            have -= length;
            continue;
        }
        // What is left may be padding: less than a byte, all ones.
        if have < 8 && at == coded.len() {
            let padding = if have == 0 { 0 } else { u64::MAX << (64 - have) };
            return (bits == padding).then_some(());
        }
        let (byte, length) = long(bits)?;
        if length > have {
            return None;
        }
        out.push(byte);
        bits <<= length;
        have -= length;
    }
}

/// A code that is not in the table of the short ones.
#[cold]
fn long(bits: u64) -> Option<(u8, usize)> {
    for length in SHORT_BITS + 1..=BITS_MAX {
        let code = (bits >> (64 - length)) as u32;
        let nth = code.wrapping_sub(CODE.first[length]);
        if code >= CODE.first[length] && nth < u32::from(CODE.count[length]) {
            let byte = CODE.ordered[usize::from(CODE.offset[length]) + nth as usize];
            return if byte == END { None } else { Some((byte as u8, length)) };
        }
    }
    None
}
