//! Validates a request's target, so that routing and the app read the same path in it.

use super::host::table;
use http::uri::PathAndQuery;

/// The longest target that a URI holds.
pub(crate) const BYTES_MAX: usize = u16::MAX as usize - 1;

/// True for the usual target, which needs no escapes.
#[inline]
pub(super) fn is_plain(target: &[u8]) -> bool {
    const PLAIN_BYTES: [bool; 256] = table(b"-._~!$&'()*+,;=:@%/?");
    target.len() <= BYTES_MAX && target.iter().fold(true, |all, byte| all & PLAIN_BYTES[usize::from(*byte)])
}

/// Parses an origin-form target. Also returns the raw target if it has bytes that a URI cannot hold.
#[cold]
pub(super) fn escape(raw: &[u8]) -> Option<(PathAndQuery, Option<Vec<u8>>)> {
    // Without its fragment it would name another resource, and with it the app would get what routing has not seen.
    if raw.contains(&b'#') {
        return None;
    }
    if let Ok(path) = PathAndQuery::try_from(raw) {
        return Some((path, None));
    }
    let escaped: String = raw.iter().map(|byte| escaped(*byte)).collect::<Option<_>>()?;
    Some((escaped.parse().ok()?, Some(raw.to_vec())))
}

/// Escapes a byte as browsers and Go do. `None` if no target may contain it.
fn escaped(byte: u8) -> Option<String> {
    match byte {
        b'"' | b'<' | b'>' | b'\\' | b'^' | b'`' | b'{' | b'|' | b'}' | 0x80.. => Some(format!("%{byte:02X}")),
        0x21..=0x7e => Some(char::from(byte).to_string()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_that_no_uri_can_hold_is_kept_beside_an_escaped_one() {
        let raw = |text: &'static str| escape(text.as_bytes());
        let (path, kept) = raw("/a?x=1&y=%22").unwrap();
        assert!(path.as_str() == "/a?x=1&y=%22" && kept.is_none());
        let (path, kept) = raw("/a<b>&c='x'\\%22?y=\"q\"").unwrap();
        assert_eq!(path.as_str(), "/a%3Cb%3E&c='x'%5C%22?y=%22q%22");
        assert_eq!(kept.unwrap(), b"/a<b>&c='x'\\%22?y=\"q\"");
        assert_eq!(raw("/<\u{e4}").unwrap().0.as_str(), "/%3C%C3%A4");
        assert!(raw("/a b").is_none() && raw("/a\x01").is_none() && raw("/a/#b").is_none());
    }
}
