//! Offers: Zeroscale's sidecar either serves an offered request with its next slot, or hands it back.
//!
//! A handback must repeat the attempt's nonce, so that an app cannot forge a handback and have a request run twice.

use http_proxy::admission::limiter::Permit;
use http_proxy::message::fields::Fields;
use http_proxy::message::name::Name;
use http_proxy::message::offer::Offer;
use std::time::Duration;

/// Returns the header value for one attempt, with a new nonce. The request has `waited` since it arrived.
pub(crate) fn nonce(permit: &Permit, waited: Duration) -> Offer {
    // A request that can go to a free pod must not wait at a full one.
    let may_wait_at_pod = !waited.is_zero() && !permit.has_alternative();
    Offer::new(random_hex(), if may_wait_at_pod { waited } else { Duration::ZERO })
}

/// Returns 64 random bits as hexadecimal digits.
pub(super) fn random_hex() -> [u8; 16] {
    let bits = fastrand::u64(..);
    std::array::from_fn(|index| {
        let digit = (bits >> (4 * index)) & 0xf;
        b"0123456789abcdef"[digit as usize]
    })
}

/// Why a sidecar handed a request back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handback {
    /// The pod has no free slot.
    Full,
    /// The app refused the connection; nothing was sent.
    NotSent,
}

/// Returns the handback in a response, if it carries this nonce. The header's value is `NONCE REASON ...`.
#[inline]
pub(crate) fn handback(fields: &Fields, nonce: &[u8]) -> Option<Handback> {
    let value = fields.get(Name::Handback)?;
    let after_nonce = value.strip_prefix(nonce)?;
    let mut words = after_nonce.split(|byte| *byte == b' ').filter(|word| !word.is_empty());
    match words.next()? {
        b"full" => Some(Handback::Full),
        b"not-sent" => Some(Handback::NotSent),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(mark: &str) -> Fields {
        let mut fields = Fields::default();
        fields.append(Name::Handback, mark.as_bytes());
        fields
    }

    #[test]
    fn only_the_current_attempts_nonce_is_accepted() {
        let nonce = *b"00c0ffee00c0ffee";
        assert_eq!(handback(&response("00c0ffee00c0ffee full free=0"), &nonce), Some(Handback::Full));
        assert_eq!(handback(&response("00c0ffee00c0ffee not-sent"), &nonce), Some(Handback::NotSent));
        for forged in ["11c0ffee00c0ffee full", "full", "", "00c0ffee00c0ffee", "00c0ffee00c0ffee else"] {
            assert_eq!(handback(&response(forged), &nonce), None, "{forged}");
        }
        assert_eq!(handback(&Fields::default(), &nonce), None);
    }

    #[test]
    fn nonces_differ() {
        assert_ne!(random_hex(), random_hex());
    }
}
