//! Validates `Host` and `:authority`, so that routing and the app read the same name in them.

/// The bytes that Knative allows, without those that delimit a port or an IPv6 address.
const NAME_BYTES: [bool; 256] = table(b"!$%&'()*+,-.;=_~");

/// True for a name or a bracketed address, with an optional numeric port (RFC 9110, section 7.2).
#[inline]
pub(crate) fn is_valid(host: &[u8]) -> bool {
    let Some(end) = host.iter().position(|byte| !NAME_BYTES[usize::from(*byte)]) else { return true };
    let port = match host {
        [b'[', rest @ ..] => {
            let length = rest.iter().take_while(|byte| **byte == b':' || NAME_BYTES[usize::from(**byte)]).count();
            let Some(port) = rest[length..].strip_prefix(b"]") else { return false };
            port
        }
        _ => &host[end..],
    };
    match port {
        [] => true,
        [b':', digits @ ..] => digits.iter().all(u8::is_ascii_digit),
        _ => false,
    }
}

/// True for a valid host that HTTP/2's `:authority` can hold. One with an escape travels in `Host` instead.
#[inline]
pub(crate) fn is_authority(host: &[u8]) -> bool {
    let is_usual = (1..=255).contains(&host.len()) && !host.iter().any(|byte| matches!(byte, b'%' | b'['));
    is_valid(host) && (is_usual || http::uri::Authority::try_from(host).is_ok())
}

/// A lookup table that allows letters, digits and `others`.
pub(crate) const fn table(others: &[u8]) -> [bool; 256] {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        table[byte] = (byte as u8).is_ascii_alphanumeric();
        byte += 1;
    }
    let mut at = 0;
    while at < others.len() {
        table[others[at] as usize] = true;
        at += 1;
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_a_name_or_an_address_with_a_numeric_port() {
        for host in ["", "a", "my_app.example.", "a:80", "a:", ":80", "10.0.0.1:1", "[::1]", "[fe80::1%25eth0]:80"] {
            assert!(is_valid(host.as_bytes()), "{host}");
        }
        for host in
            ["a:x", "a:1:2", "a:1.b", "a:+1", "::1", "u@a", "a:x@b", "a/b", "a b", "[::1", "[::1]x", "a[b]", "é"]
        {
            assert!(!is_valid(host.as_bytes()), "{host}");
        }
    }
}
