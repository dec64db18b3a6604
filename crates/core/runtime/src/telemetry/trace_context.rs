//! The `traceparent` header (W3C trace context).

pub type TraceId = [u8; 16];
pub type SpanId = [u8; 8];

const SAMPLED: u8 = 1;
/// Bits of the flags that are passed on.
const KNOWN_FLAGS: u8 = 0x03;

/// A span's position in a trace, as `traceparent` carries it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Context {
    pub trace: TraceId,
    /// The span that is the receiver's parent.
    pub span: SpanId,
    /// The flags that are passed on.
    pub flags: u8,
}

impl Context {
    /// Reads the header. A later version may have more after the flags;
    /// whatever is malformed counts as absent.
    pub fn parse(header: &[u8]) -> Option<Context> {
        let mut parts = header.split(|byte| *byte == b'-');
        let version: [u8; 1] = bytes(parts.next()?)?;
        let trace: TraceId = bytes(parts.next()?)?;
        let span: SpanId = bytes(parts.next()?)?;
        let [flags]: [u8; 1] = bytes(parts.next()?)?;
        let more = parts.next().is_some();
        let known = version == [0];
        if version == [0xff] || known && more || known && flags > KNOWN_FLAGS {
            return None;
        }
        if trace == [0; 16] || span == [0; 8] {
            return None;
        }
        Some(Context { trace, span, flags: flags & KNOWN_FLAGS })
    }

    /// The header's value, without allocating.
    pub fn header_bytes(&self) -> [u8; 55] {
        let mut out = [b'-'; 55];
        for (start, bytes) in [(0, &[0][..]), (3, &self.trace), (36, &self.span), (53, &[self.flags])] {
            for (pair, byte) in out[start..].as_chunks_mut().0.iter_mut().zip(bytes) {
                *pair = hex_digits(*byte);
            }
        }
        out
    }

    /// True when the trace is recorded.
    pub fn is_sampled(&self) -> bool {
        self.flags & SAMPLED != 0
    }

    /// The same context with the sampled flag set or cleared.
    pub fn decided(self, sampled: bool) -> Context {
        let rest = self.flags & !SAMPLED;
        Context { flags: if sampled { rest | SAMPLED } else { rest }, ..self }
    }

    /// A child context, with a new span ID.
    pub fn child(self) -> Context {
        Context { span: new_span(), ..self }
    }
}

/// Bytes in lower-case hexadecimal.
pub fn hex(out: &mut String, bytes: &[u8]) {
    out.extend(bytes.iter().flat_map(|byte| hex_digits(*byte)).map(char::from));
}

fn hex_digits(byte: u8) -> [u8; 2] {
    [byte >> 4, byte & 15].map(|digit| b"0123456789abcdef"[usize::from(digit)])
}

/// Parses hexadecimal. The standard allows only lower case.
fn bytes<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    if text.len() != 2 * N {
        return None;
    }
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    };
    let mut out = [0; N];
    for (byte, &[high, low]) in out.iter_mut().zip(text.as_chunks().0) {
        *byte = digit(high)? << 4 | digit(low)?;
    }
    Some(out)
}

/// A new trace's id, never all zeros.
pub fn new_trace() -> TraceId {
    fastrand::u128(1..).to_be_bytes()
}

/// A new span's id, never all zeros.
pub fn new_span() -> SpanId {
    fastrand::u64(1..).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn a_header_reads_back() {
        let context = Context::parse(GOOD.as_bytes()).unwrap();
        assert!(context.is_sampled());
        assert_eq!(context.header_bytes(), GOOD.as_bytes());
        let child = context.child();
        assert_eq!(child.trace, context.trace);
        assert_ne!(child.span, context.span);
        assert!(child.decided(false).header_bytes().ends_with(b"-00"));
    }

    #[test]
    fn malformed_headers_count_as_absent() {
        for bad in [
            "",
            "00",
            "00-00000000000000000000000000000000-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
            "00-0AF7651916CD43DD8448EB211C80319C-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-x",
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-0",
            "ff-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-04",
        ] {
            assert_eq!(Context::parse(bad.as_bytes()), None, "{bad}");
        }
        let later = "cc-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-what-is-this";
        assert!(Context::parse(later.as_bytes()).is_some());
    }
}
