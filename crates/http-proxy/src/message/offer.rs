//! The value of an offer's header: `NONCE`, or `NONCE.WAITED` with the request's wait in hexadecimal microseconds.
//!
//! The wait is a part of that value because an older sidecar would pass a header of its own on to the app.

use http::HeaderValue;
use std::time::Duration;

const WAIT_DIGITS: usize = 10;
/// About twelve days, which is the most that the digits hold.
const WAIT_MICROS_MAX: u64 = (1 << (4 * WAIT_DIGITS)) - 1;

/// Returns the value for a request that has `waited` at the activator.
pub fn value(nonce: [u8; 16], waited: Duration) -> HeaderValue {
    let mut value = if waited.is_zero() { from_ascii(&nonce) } else { with_wait(nonce, waited) };
    // HPACK then keeps the value out of its caches, where it would evict the headers that repeat.
    value.set_sensitive(true);
    value
}

fn with_wait(nonce: [u8; 16], waited: Duration) -> HeaderValue {
    let micros = u64::try_from(waited.as_micros()).unwrap_or(u64::MAX).min(WAIT_MICROS_MAX);
    let mut text = [b'.'; 16 + 1 + WAIT_DIGITS];
    text[..nonce.len()].copy_from_slice(&nonce);
    for (place, digit) in text.iter_mut().rev().take(WAIT_DIGITS).enumerate() {
        *digit = b"0123456789abcdef"[(micros >> (4 * place)) as usize & 0xf];
    }
    from_ascii(&text)
}

fn from_ascii(text: &[u8]) -> HeaderValue {
    HeaderValue::from_bytes(text).unwrap_or_else(|_| HeaderValue::from_static("0"))
}

/// Returns `None` if the value states no wait.
pub fn waited(value: &HeaderValue) -> Option<Duration> {
    let (_nonce, digits) = value.to_str().ok()?.split_once('.')?;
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
            assert_eq!(waited(&value(*b"00c0ffee00c0ffee", sent)), read);
        }
        for (text, read) in [("a.", None), ("a.xyz", None), ("a.ffffffffffffffff", Some(longest))] {
            assert_eq!(waited(&HeaderValue::from_static(text)), read);
        }
    }
}
