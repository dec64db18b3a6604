//! Normalizes and rewrites request paths.

use routes::PathRewrite;
use std::borrow::Cow;

/// The normal form of RFC 3986, section 6.2.2: unreserved characters decoded and
/// dot segments resolved. Otherwise `/public/../admin` or `/%61dmin` would match
/// one rule and mean another path to the app. Other escapes stay as they are.
pub(super) fn normalize(path: &str) -> Cow<'_, str> {
    if !path.as_bytes().windows(2).any(|pair| matches!(pair, [b'%', _] | b"/.")) {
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
        let digits = piece.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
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
    fn a_prefix_is_replaced_by_whole_segments() {
        for (path, with, expected) in
            [("/a/b", "/x/", "/x/b"), ("/a", "/x", "/x"), ("/a/", "/x", "/x/"), ("/a", "", "/"), ("/a/b", "/", "/b")]
        {
            assert_eq!(rewrite(&PathRewrite::Prefix(with.into()), (path, "?q"), 2), format!("{expected}?q"));
        }
    }
}
