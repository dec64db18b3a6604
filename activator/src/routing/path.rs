//! Normalizes and rewrites request paths, so that rules match what an app will resolve.

use routes::{PathMatch, PathRewrite};
use std::borrow::Cow;
use std::fmt::Write;

/// Bytes beside letters and digits that mean the same escaped or not.
const LITERAL: &[u8] = b"-._~!$&'()*+,=:@";
const IS_LITERAL: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    let mut at = 0;
    while byte < 256 {
        table[byte] = (byte as u8).is_ascii_alphanumeric();
        byte += 1;
    }
    while at < LITERAL.len() {
        table[LITERAL[at] as usize] = true;
        at += 1;
    }
    table
};

/// True if the path is its own normal form and its own [`key`], and has no [`other_readings`].
pub(super) fn is_plain(path: &str) -> bool {
    let mut previous = 0;
    path.bytes().all(|byte| match (std::mem::replace(&mut previous, byte), byte) {
        (b'/', b'/' | b'.') => false,
        _ => byte == b'/' || IS_LITERAL[usize::from(byte)],
    })
}

/// The normal form of RFC 3986, section 6.2.2: unreserved characters decoded and
/// dot segments resolved. Otherwise `/public/../admin` or `/%61dmin` would match
/// one rule and mean another path to the app. Other escapes stay as they are.
pub(super) fn normalize(path: &str) -> Cow<'_, str> {
    if !(path.contains('%') || path.contains("/.")) {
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
    if decoded.ends_with("/.") || decoded.ends_with("/..") {
        segments.push("");
    }
    let normal = format!("/{}", segments.join("/"));
    if normal == path { path.into() } else { normal.into() }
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
            // A stray `%` is escaped, or `%%32e` would turn into `%2e`.
            None => decoded.extend(["%25", piece]),
        }
    }
    decoded
}

fn hex_byte(digits: &[u8]) -> Option<u8> {
    let digit = |at: usize| char::from(*digits.get(at)?).to_digit(16);
    Some((digit(0)? * 16 + digit(1)?) as u8)
}

/// Appends the first character of `path` as a key has it, and returns the rest. Repeated slashes count as one.
fn push_first<'p>(key: &mut String, path: &'p [u8]) -> &'p [u8] {
    let (byte, rest) = match path {
        [] => return path,
        [b'/', ..] => {
            key.push('/');
            return &path[path.iter().take_while(|byte| **byte == b'/').count()..];
        }
        [b';', rest @ ..] => {
            key.push(';');
            return rest;
        }
        [b'%', rest @ ..] => hex_byte(rest).map_or((b'%', rest), |byte| (byte, &rest[2..])),
        [byte, rest @ ..] => (*byte, rest),
    };
    if IS_LITERAL[usize::from(byte)] {
        key.push(byte.into());
    } else {
        let _ = write!(key, "%{byte:02X}");
    }
    rest
}

/// The form in which paths are compared: one spelling for each character, and no repeated slashes.
pub(super) fn key(path: &str) -> String {
    let mut key = String::with_capacity(path.len());
    let mut rest = path.as_bytes();
    while !rest.is_empty() {
        rest = push_first(&mut key, rest);
    }
    key
}

/// How many bytes of `path` make the first `length` bytes of its key.
pub(super) fn length_in_path(path: &str, length: usize) -> usize {
    let mut key = String::new();
    let mut rest = path.as_bytes();
    while key.len() < length && !rest.is_empty() {
        rest = push_first(&mut key, rest);
    }
    path.ceil_char_boundary(path.len() - rest.len())
}

/// The path with single slashes.
pub(super) fn merge_slashes(path: &str) -> String {
    let mut previous = ' ';
    path.chars().filter(|next| std::mem::replace(&mut previous, *next) != '/' || *next != '/').collect()
}

/// What some apps read as a slash, as a key spells it.
const SLASHES: [&str; 2] = ["%2F", "%5C"];

/// True if a key has something that apps may take for a separator.
pub(super) fn has_separator(key: &str) -> bool {
    key.contains(';') || SLASHES.iter().any(|slash| key.contains(slash))
}

fn decode_slashes(key: &str) -> String {
    SLASHES.iter().fold(key.to_owned(), |key, slash| key.replace(slash, "/"))
}

fn strip_parameters(key: &str) -> String {
    key.split('/').filter_map(|segment| segment.split(';').next()).collect::<Vec<_>>().join("/")
}

/// True if an app could find a dot segment in the key of a normalized path.
pub(super) fn hides_dot_segment(key: &str) -> bool {
    strip_parameters(&decode_slashes(key).replace("%3B", ";")).split('/').any(|segment| matches!(segment, "." | ".."))
}

/// The keys of the paths that apps may resolve instead of `path`. File servers decode slashes, URL
/// parsers read `\` as `/` and `//name` as a host, and servlet containers drop `;parameters`.
pub(super) fn other_readings(path: &str, key: &str) -> Vec<String> {
    let mut readings = Vec::new();
    if has_separator(key) {
        let decoded = decode_slashes(key);
        let stripped = strip_parameters(key);
        readings.extend([strip_parameters(&decoded), decode_slashes(&stripped), decoded, stripped]);
    }
    if path.starts_with("//") || key.starts_with("/%5C") {
        let key = key.replace("%5C", "/");
        let (_host, path) = key.trim_start_matches('/').split_once('/').unwrap_or_default();
        readings.push(format!("/{path}"));
    }
    readings.iter().map(|reading| merge_slashes(reading)).collect()
}

/// True if an app could read a normalized path as one that the condition matches.
pub(crate) fn may_match(condition: &PathMatch, path: &str) -> bool {
    let holds = |prefix: &str, key: &str| match condition {
        PathMatch::Exact(_) => key == prefix,
        PathMatch::StartsWith(_) => key.starts_with(prefix),
        PathMatch::Prefix(_) => {
            key.strip_prefix(prefix.trim_end_matches('/')).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        }
    };
    // Not normalized, because `/.` is meant as the start of a name.
    let text = condition.text();
    let prefix = if text.contains('%') || text.contains("//") { key(text).into() } else { Cow::Borrowed(text) };
    if is_plain(path) {
        return holds(&prefix, path);
    }
    let key = key(path);
    holds(&prefix, &key) || other_readings(path, &key).iter().any(|reading| holds(&prefix, reading))
}

/// The new target for a request of whose path the first `matched` bytes matched its rule.
pub(super) fn rewrite(rewrite: &PathRewrite, (path, query): (&str, &str), matched: usize) -> String {
    let (prefix, rest) = match rewrite {
        PathRewrite::Full(full) => (&**full, ""),
        PathRewrite::Prefix(prefix) => {
            (prefix.trim_end_matches('/'), &path[path[..matched].trim_end_matches('/').len()..])
        }
    };
    let root = if prefix.is_empty() && !rest.starts_with('/') { "/" } else { "" };
    [root, prefix, rest, query].concat()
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
    fn a_plain_path_needs_no_work() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut plain = 0;
        for _ in 0..20_000 {
            let pieces = (0..4).map(|_| random.choice(["/", ".", "a", "@", "%", "%2F", ";", "\\", "é"]).unwrap());
            let path: String = ["/"].into_iter().chain(pieces).collect();
            if is_plain(&path) {
                assert!(normalize(&path) == path && key(&path) == path && !hides_dot_segment(&path), "{path}");
                assert!(other_readings(&path, &path).is_empty(), "{path}");
                plain += 1;
            }
        }
        assert!(plain > 100, "{plain}");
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
