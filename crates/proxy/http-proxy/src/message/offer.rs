//! The value of an offer's header: `NONCE`, or `NONCE.WAITED` with the request's wait in hexadecimal microseconds.
//!
//! The wait is a part of that value because an older sidecar would pass a header of its own on to the app.

use std::time::Duration;

const NONCE_BYTES: usize = 16;
const WAIT_DIGITS: usize = 10;
/// About twelve days, which is the most that the digits hold.
const WAIT_MICROS_MAX: u64 = (1 << (4 * WAIT_DIGITS)) - 1;

/// The header's value.
#[derive(Clone, Copy)]
pub struct Offer {
    text: [u8; NONCE_BYTES + 1 + WAIT_DIGITS],
    has_wait: bool,
}

impl Offer {
    /// For a request that has `waited` at the activator. `nonce` must be a token.
    #[inline]
    pub fn new(nonce: [u8; NONCE_BYTES], waited: Duration) -> Offer {
        let mut text = [b'.'; _];
        text[..NONCE_BYTES].copy_from_slice(&nonce);
        if !waited.is_zero() {
            let micros = u64::try_from(waited.as_micros()).unwrap_or(u64::MAX).min(WAIT_MICROS_MAX);
            for (place, digit) in text.iter_mut().rev().take(WAIT_DIGITS).enumerate() {
                *digit = b"0123456789abcdef"[(micros >> (4 * place)) as usize & 0xf];
            }
        }
        Offer { text, has_wait: !waited.is_zero() }
    }

    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        if self.has_wait { &self.text } else { &self.text[..NONCE_BYTES] }
    }
}

/// Returns `None` if the value states no wait.
pub fn waited(value: &[u8]) -> Option<Duration> {
    let (_nonce, digits) = str::from_utf8(value).ok()?.split_once('.')?;
    let micros = u64::from_str_radix(digits, 16).ok()?;
    Some(Duration::from_micros(micros.min(WAIT_MICROS_MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_read_back_within_its_bounds() {
        let longest = Duration::from_micros(WAIT_MICROS_MAX);
        for (sent, read) in [
            (Duration::ZERO, None),
            (Duration::from_micros(1_234_567), Some(Duration::from_micros(1_234_567))),
            (Duration::MAX, Some(longest)),
        ] {
            assert_eq!(waited(Offer::new(*b"00c0ffee00c0ffee", sent).as_bytes()), read);
        }
        for (text, read) in [("a.", None), ("a.xyz", None), ("a.ffffffffffffffff", Some(longest))] {
            assert_eq!(waited(text.as_bytes()), read);
        }
    }
}
