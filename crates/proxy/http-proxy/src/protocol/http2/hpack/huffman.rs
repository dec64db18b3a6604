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
const BITS_MIN: usize = 5;
/// The codes within this many bits are looked up at once.
const STEP_BITS: usize = 12;
const END: u16 = 256;

struct Code {
    /// For each length: its first code, and the offset of its bytes in `ordered`.
    first: [u32; BITS_MAX + 1],
    offset: [u16; BITS_MAX + 1],
    count: [u16; BITS_MAX + 1],
    ordered: [u16; 257],
}

static CODE: Code = Code::new();

impl Code {
    const fn new() -> Code {
        let mut code =
            Code { first: [0; BITS_MAX + 1], offset: [0; BITS_MAX + 1], count: [0; BITS_MAX + 1], ordered: [0; 257] };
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

    /// The byte whose code begins `bits`, and that code's length. `None` for EOS.
    const fn first_byte(&self, bits: u64) -> Option<(u8, usize)> {
        let mut length = BITS_MIN;
        loop {
            let nth = ((bits >> (64 - length)) as u32).wrapping_sub(self.first[length]);
            if nth < self.count[length] as u32 {
                let byte = self.ordered[self.offset[length] as usize + nth as usize];
                return if byte == END { None } else { Some((byte as u8, length)) };
            }
            length += 1;
        }
    }
}

/// The whole codes within [`STEP_BITS`], of which there are up to two.
#[derive(Clone, Copy)]
struct Step {
    bytes: [u8; 2],
    count: u8,
    bits: u8,
}

static STEPS: [Step; 1 << STEP_BITS] = {
    let mut steps = [Step { bytes: [0; 2], count: 0, bits: 0 }; 1 << STEP_BITS];
    let mut index = 0;
    while index < steps.len() {
        let step = &mut steps[index];
        while let Some((byte, length)) = CODE.first_byte((index as u64) << (64 - STEP_BITS) << step.bits)
            && step.bits as usize + length <= STEP_BITS
        {
            step.bytes[step.count as usize] = byte;
            step.count += 1;
            step.bits += length as u8;
        }
        index += 1;
    }
    steps
};

/// Appends the decoded string to `out`; `None` if the input is invalid.
pub(super) fn decode(coded: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let start = out.len();
    // Each step writes two bytes.
    out.resize(start + coded.len() * 8 / BITS_MIN + 2, 0);
    let length = decode_into(coded, &mut out[start..])?;
    out.truncate(start + length);
    Some(())
}

/// Returns the decoded length.
fn decode_into(coded: &[u8], out: &mut [u8]) -> Option<usize> {
    let mut left = coded.len() * 8;
    let mut written = 0;
    loop {
        let mut bits = next_bits(coded, coded.len() * 8 - left);
        let before = left;
        // This many steps fit the 57 bits. One at a long code changes nothing.
        for _ in 0..4 {
            let step = STEPS[(bits >> (64 - STEP_BITS)) as usize];
            let Some(rest) = left.checked_sub(step.bits.into()) else { break };
            *out.get_mut(written..)?.first_chunk_mut()? = step.bytes;
            written += usize::from(step.count);
            bits <<= step.bits;
            left = rest;
        }
        if left < before {
            continue;
        }
        // What is left may be padding: less than a byte, all ones.
        if left < 8 && bits == u64::MAX << ((coded.len() * 8 - left) % 8) {
            return Some(written);
        }
        let (byte, length) = CODE.first_byte(bits)?;
        left = left.checked_sub(length)?;
        out[written] = byte;
        written += 1;
    }
}

/// At least 57 bits from this position on, the first as the most significant. Ones follow the input.
#[inline]
fn next_bits(coded: &[u8], position: usize) -> u64 {
    let rest = &coded[position / 8..];
    let eight = match rest.first_chunk() {
        Some(eight) => u64::from_be_bytes(*eight),
        None => rest.iter().rev().fold(u64::MAX, |bits, byte| bits >> 8 | u64::from(*byte) << 56),
    };
    eight << (position % 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decodes one bit at a time, as RFC 7541 describes it.
    fn slowly(coded: &[u8]) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        let mut code = 0;
        let mut length = 0;
        for bit in coded.iter().flat_map(|byte| (0..8).rev().map(move |shift| u32::from(byte >> shift & 1))) {
            code = code << 1 | bit;
            length += 1;
            let nth = code.wrapping_sub(CODE.first[length]) as usize;
            if nth < usize::from(CODE.count[length]) {
                out.push(u8::try_from(CODE.ordered[usize::from(CODE.offset[length]) + nth]).ok()?);
                (code, length) = (0, 0);
            }
        }
        (length < 8 && code == (1 << length) - 1).then_some(out)
    }

    #[test]
    fn any_input_is_decoded_as_it_is_bit_by_bit() {
        let mut rng = fastrand::Rng::with_seed(5);
        let random = (0..100_000).map(|_| {
            // Long codes and padding are runs of ones.
            Vec::from_iter((0..rng.usize(..24)).map(|_| if rng.u8(..4) == 0 { 0xff } else { rng.u8(..) }))
        });
        let mut valid = 0;
        for coded in (0..=u16::MAX).map(|two| two.to_be_bytes().to_vec()).chain(random) {
            let mut out = vec![7];
            let decoded = decode(&coded, &mut out).map(|()| out[1..].to_vec());
            assert_eq!(decoded, slowly(&coded), "{coded:02x?}");
            valid += usize::from(decoded.is_some());
        }
        assert!(valid > 20_000, "{valid}");
    }
}
