//! The value of `Content-Length`, in either HTTP version.

use super::fields::Fields;
use super::name::Name;

/// Parses a length: digits only, within 63 bits.
#[inline]
pub(crate) fn parse(value: &[u8]) -> Option<u64> {
    if value.is_empty() {
        return None;
    }
    let length = value.iter().try_fold(0_i64, |length, byte| {
        let digit = byte.is_ascii_digit().then(|| i64::from(byte - b'0'))?;
        length.checked_mul(10)?.checked_add(digit)
    })?;
    u64::try_from(length).ok()
}

/// The length that validated headers declare.
#[inline]
pub fn of(fields: &Fields) -> Option<u64> {
    let mut values = fields.get_all(Name::ContentLength);
    let first = parse(values.next()?)?;
    values.all(|value| parse(value) == Some(first)).then_some(first)
}
