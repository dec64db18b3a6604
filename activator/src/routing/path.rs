//! Normalizes and rewrites request paths, so that rules match what an app will resolve.
//!
//! - The *normal form* of a path has no dot segments and no needless escapes. The app receives this form.
//! - The *key* of a path has one spelling for each character, and no repeated slashes. Rules are matched against it.
//! - The *other readings* of a path are the keys that some apps would resolve instead, as by decoding `%2F`.
//!
//! Most paths are *canonical*: they equal their normal form and their key, and have no other readings.

use routes::{PathMatch, PathRewrite};
use std::borrow::Cow;
use std::fmt::Write;

/// The punctuation that means the same in a path whether it is escaped or not.
const LITERAL_PUNCTUATION: &[u8] = b"-._~!$&'()*+,=:@";

/// For each byte, whether it is a letter, a digit or [`LITERAL_PUNCTUATION`]. A key has these bytes unescaped.
const IS_LITERAL: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        table[byte] = (byte as u8).is_ascii_alphanumeric();
        byte += 1;
    }
    let mut index = 0;
    while index < LITERAL_PUNCTUATION.len() {
        table[LITERAL_PUNCTUATION[index] as usize] = true;
        index += 1;
    }
    table
};

/// The slash and the backslash as a key escapes them. Some apps read both as a slash.
const ESCAPED_SLASHES: [&str; 2] = ["%2F", "%5C"];

/// Returns true only if the path is its own normal form and its own [`key`], and has no [`other_readings`].
pub(super) fn is_canonical(path: &str) -> bool {
    let mut previous = 0;
    for byte in path.bytes() {
        if previous == b'/' && matches!(byte, b'/' | b'.') {
            return false;
        }
        if byte != b'/' && !IS_LITERAL[usize::from(byte)] {
            return false;
        }
        previous = byte;
    }
    true
}

/// Returns the normal form of RFC 3986, section 6.2.2: unreserved characters are decoded and dot segments are
/// resolved. Other escapes stay as they are.
///
/// Without this step, `/public/../admin` or `/%61dmin` would match one rule and mean another path to the app.
pub(super) fn normalize(path: &str) -> Cow<'_, str> {
    if !path.contains('%') && !path.contains("/.") {
        return path.into();
    }
    let decoded = decode_unreserved(path);
    let mut segments = Vec::new();
    for segment in decoded.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => _ = segments.pop(),
            _ => segments.push(segment),
        }
    }
    // A final dot segment names a directory, so the result ends in a slash.
    if decoded.ends_with("/.") || decoded.ends_with("/..") {
        segments.push("");
    }
    let normalized = format!("/{}", segments.join("/"));
    if normalized == path { path.into() } else { normalized.into() }
}

fn decode_unreserved(path: &str) -> String {
    let mut pieces = path.split('%');
    let mut decoded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        match hex_byte(piece.as_bytes()) {
            Some(byte) if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) => {
                decoded.push(byte.into());
                decoded.push_str(&piece[2..]);
            }
            Some(_) => decoded.extend(["%", piece]),
            // A stray `%` is escaped. Otherwise, decoding the `%32` in `%%32e` would produce the new escape `%2e`.
            None => decoded.extend(["%25", piece]),
        }
    }
    decoded
}

/// Parses the two hexadecimal digits at the start of `text`.
fn hex_byte(text: &[u8]) -> Option<u8> {
    let [high, low, ..] = *text else { return None };
    let high = char::from(high).to_digit(16)?;
    let low = char::from(low).to_digit(16)?;
    Some((high * 16 + low) as u8)
}

/// Returns the form in which paths are compared: one spelling for each character, and no repeated slashes.
pub(super) fn key(path: &str) -> String {
    let mut key = String::with_capacity(path.len());
    let mut remaining = path.as_bytes();
    while !remaining.is_empty() {
        remaining = extend_key(&mut key, remaining);
    }
    key
}

/// Returns how many bytes of `path` make up the first `key_length` bytes of its key.
pub(super) fn length_in_path(path: &str, key_length: usize) -> usize {
    let mut key = String::new();
    let mut remaining = path.as_bytes();
    while key.len() < key_length && !remaining.is_empty() {
        remaining = extend_key(&mut key, remaining);
    }
    path.ceil_char_boundary(path.len() - remaining.len())
}

/// Consumes one byte, escape or run of slashes from the start of `path`, and appends it to `key` in the key's
/// spelling. Returns the remainder of `path`.
fn extend_key<'p>(key: &mut String, path: &'p [u8]) -> &'p [u8] {
    let (byte, remaining) = match path {
        [] => return path,
        [b'/', ..] => {
            key.push('/');
            let slashes = path.iter().take_while(|byte| **byte == b'/').count();
            return &path[slashes..];
        }
        // A semicolon may start a segment's parameters, so it must stay distinct from `%3B`.
        [b';', remaining @ ..] => {
            key.push(';');
            return remaining;
        }
        [b'%', remaining @ ..] => match hex_byte(remaining) {
            Some(byte) => (byte, &remaining[2..]),
            None => (b'%', remaining),
        },
        [byte, remaining @ ..] => (*byte, remaining),
    };
    if IS_LITERAL[usize::from(byte)] {
        key.push(byte.into());
    } else {
        let _ = write!(key, "%{byte:02X}");
    }
    remaining
}

/// Replaces each run of slashes with a single slash.
pub(super) fn merge_slashes(path: &str) -> String {
    let mut merged = String::new();
    for character in path.chars() {
        let is_repeated_slash = character == '/' && merged.ends_with('/');
        if !is_repeated_slash {
            merged.push(character);
        }
    }
    merged
}

/// Returns whether a key has a semicolon or an escaped slash, which some apps take for a separator.
pub(super) fn has_separator(key: &str) -> bool {
    key.contains(';') || ESCAPED_SLASHES.iter().any(|slash| key.contains(slash))
}

fn decode_slashes(key: &str) -> String {
    ESCAPED_SLASHES.iter().fold(key.to_owned(), |key, slash| key.replace(slash, "/"))
}

/// Removes the `;parameters` from each segment.
fn strip_parameters(key: &str) -> String {
    let segments: Vec<_> = key.split('/').filter_map(|segment| segment.split(';').next()).collect();
    segments.join("/")
}

/// Returns whether an app could still find a dot segment in the key of a normalized path, as in `/..%2Fa` or `/..;/a`.
pub(super) fn hides_dot_segment(key: &str) -> bool {
    let decoded = decode_slashes(key).replace("%3B", ";");
    strip_parameters(&decoded).split('/').any(|segment| matches!(segment, "." | ".."))
}

/// Returns the keys of the paths that apps may resolve instead of `path`, whose own key is `key`.
pub(super) fn other_readings(path: &str, key: &str) -> Vec<String> {
    let mut readings = Vec::new();
    // File servers decode slashes, and servlet containers drop `;parameters`. An app may do both, in either order.
    if has_separator(key) {
        let decoded = decode_slashes(key);
        let stripped = strip_parameters(key);
        readings.extend([strip_parameters(&decoded), decode_slashes(&stripped), decoded, stripped]);
    }
    // URL parsers read `\` as `/`, and a leading `//name` as a host.
    if path.starts_with("//") || key.starts_with("/%5C") {
        let key = key.replace("%5C", "/");
        let (_host, path) = key.trim_start_matches('/').split_once('/').unwrap_or_default();
        readings.push(format!("/{path}"));
    }
    readings.iter().map(|reading| merge_slashes(reading)).collect()
}

/// Returns whether `condition` matches a normalized path, or any of the path's other readings.
pub(crate) fn may_match(condition: &PathMatch, path: &str) -> bool {
    // The condition is not normalized, because a condition such as `/.` means the names that start with a dot.
    let text = condition.text();
    let needs_key = text.contains('%') || text.contains("//");
    let condition_key = if needs_key { Cow::Owned(key(text)) } else { Cow::Borrowed(text) };
    if is_canonical(path) {
        return key_matches(condition, &condition_key, path);
    }
    let path_key = key(path);
    key_matches(condition, &condition_key, &path_key)
        || other_readings(path, &path_key).iter().any(|reading| key_matches(condition, &condition_key, reading))
}

/// Compares the keys of a condition and of a path, in the way that the kind of `condition` prescribes.
fn key_matches(condition: &PathMatch, condition_key: &str, path_key: &str) -> bool {
    match condition {
        PathMatch::Exact(_) => path_key == condition_key,
        PathMatch::StartsWith(_) => path_key.starts_with(condition_key),
        PathMatch::Prefix(_) => {
            let tail = path_key.strip_prefix(condition_key.trim_end_matches('/'));
            tail.is_some_and(|tail| tail.is_empty() || tail.starts_with('/'))
        }
    }
}

/// Returns a request's rewritten target. Its rule matched the first `matched_length` bytes of the path.
pub(super) fn rewrite(rewrite: &PathRewrite, (path, query): (&str, &str), matched_length: usize) -> String {
    let (replacement, tail) = match rewrite {
        PathRewrite::Full(new_path) => (&**new_path, ""),
        PathRewrite::Prefix(new_prefix) => {
            let old_prefix = path[..matched_length].trim_end_matches('/');
            (new_prefix.trim_end_matches('/'), &path[old_prefix.len()..])
        }
    };
    let leading_slash = if replacement.is_empty() && !tail.starts_with('/') { "/" } else { "" };
    [leading_slash, replacement, tail, query].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_normalized() {
        for (path, normal) in [
            ("/a/../b", "/b"),
            ("/a/%2e%2E/b/.", "/b/"),
            ("/../..", "/"),
            ("/%61dmin", "/admin"),
            ("/100%", "/100%25"),
            ("/%%32e%+1", "/%252e%25+1"),
            ("/.well-known//a%2Fb%20..", "/.well-known//a%2Fb%20.."),
        ] {
            assert_eq!(normalize(path), normal);
        }
    }

    #[test]
    fn a_normal_path_hides_no_further_dot_segment() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..20_000 {
            let pieces = (0..8).map(|_| random.choice(["/", ".", "%", "%2e", "%32", "2", "e", "é"]).unwrap());
            let path: String = ["/"].into_iter().chain(pieces).collect();
            let normal = normalize(&path);
            assert_eq!(normalize(&normal), normal, "{path}");
            assert!(!normal.contains("%2e") && !normal.split('/').any(|segment| segment == ".."), "{path}");
        }
    }

    #[test]
    fn spellings_of_one_path_have_one_key() {
        for path in ["/caf%C3%A9/a@b", "//caf%c3%a9///a%40b", "/café/a@b"] {
            assert_eq!(key(path), "/caf%C3%A9/a@b");
            assert_eq!(path[length_in_path(path, "/caf%C3%A9".len())..].trim_start_matches('/').as_bytes()[0], b'a');
        }
        assert_eq!(key("/a%2fb\\c;d%3b"), "/a%2Fb%5Cc;d%3B");
    }

    #[test]
    fn a_canonical_path_needs_no_work() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut canonical = 0;
        for _ in 0..20_000 {
            let pieces = (0..4).map(|_| random.choice(["/", ".", "a", "@", "%", "%2F", ";", "\\", "é"]).unwrap());
            let path: String = ["/"].into_iter().chain(pieces).collect();
            if is_canonical(&path) {
                assert!(normalize(&path) == path && key(&path) == path && !hides_dot_segment(&path), "{path}");
                assert!(other_readings(&path, &path).is_empty(), "{path}");
                canonical += 1;
            }
        }
        assert!(canonical > 100, "{canonical}");
    }

    #[test]
    fn a_prefix_is_replaced_by_whole_segments() {
        for (path, with, expected) in
            [("/a/b", "/x/", "/x/b"), ("/a", "/x", "/x"), ("/a/", "/x", "/x/"), ("/a", "", "/"), ("/a/b", "/", "/b")]
        {
            assert_eq!(rewrite(&PathRewrite::Prefix(with.into()), (path, "?q"), 2), format!("{expected}?q"));
        }
    }
}
