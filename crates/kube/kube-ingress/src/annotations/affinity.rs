//! `affinity: cookie`, and the annotations that describe its cookie.

use super::reader::{Reader, parse};
use http::HeaderName;
use routes::rule::Sessions;

const DEFAULT_NAME: &str = "INGRESSCOOKIE";

#[derive(PartialEq)]
pub(super) struct SessionCookie {
    name: String,
    /// The whole attribute, such as `Path=/a`. With `None`, each rule's cookie is for the rule's path.
    path: Option<String>,
    other_attributes: Vec<String>,
}

impl SessionCookie {
    pub(super) fn read(reader: &mut Reader<'_>) -> Option<SessionCookie> {
        if reader.text("affinity")? != "cookie" {
            reader.ignore("affinity", "only `cookie` is supported");
            return None;
        }
        // These two are taken only so that they are not reported as unsupported. Whatever they say, a session stays
        // with its pod until that pod is gone or unreachable.
        reader.text("affinity-mode");
        reader.text("session-cookie-change-on-failure");

        let name = reader.or_ignore("session-cookie-name", |text| valid_name(text).map(|_| text.to_owned()));
        let path = reader.or_ignore("session-cookie-path", |text| attribute("Path", text));
        // Both annotations are in seconds. `max-age` wins, as `Max-Age` does over `Expires` in a browser.
        let lifetime = reader.count("session-cookie-max-age").or(reader.count("session-cookie-expires"));
        let mut other_attributes = Vec::from_iter(lifetime.map(|seconds| format!("Max-Age={seconds}")));
        other_attributes.extend(reader.or_ignore("session-cookie-domain", |text| attribute("Domain", text)));
        other_attributes.extend(reader.or_ignore("session-cookie-samesite", |text| attribute("SameSite", text)));
        if reader.flag("session-cookie-secure") == Some(true) {
            other_attributes.push("Secure".to_owned());
        }
        Some(SessionCookie { name: name.unwrap_or_else(|| DEFAULT_NAME.to_owned()), path, other_attributes })
    }

    pub(super) fn for_rule(&self, rule_path: &str) -> Sessions {
        let mut attributes = vec![self.path.clone().unwrap_or_else(|| path_attribute(rule_path))];
        attributes.extend_from_slice(&self.other_attributes);
        Sessions::Cookie { name: self.name.clone(), attributes }
    }
}

/// The names of cookies have the same syntax as those of headers.
pub(crate) fn valid_name(text: &str) -> Result<HeaderName, String> {
    parse(text, "a valid name")
}

/// Returns a cookie's `Path` for a rule's path, which may be a regular expression. Browsers match `Path` by whole
/// segments, so only the literal segments at the start are kept: `/a/b+c` gives `/a`.
pub(crate) fn path_attribute(rule_path: &str) -> String {
    let is_literal = |letter: char| letter.is_ascii_alphanumeric() || "/-_.~%@:".contains(letter);
    let (literal, rest) = rule_path.split_at(rule_path.find(|letter| !is_literal(letter)).unwrap_or(rule_path.len()));
    // Endings such as `$` and `(/|$)` show that the literal part stops at the end of a segment.
    let ends_with_segment = rest.is_empty() || ["$", "(/", "($"].iter().any(|start| rest.starts_with(start));
    let segments = if ends_with_segment { literal } else { literal.trim_end_matches(|letter| letter != '/') };
    format!("Path=/{}", segments.trim_matches('/'))
}

fn attribute(name: &str, value: &str) -> Result<String, String> {
    if value.bytes().any(|byte| !byte.is_ascii_graphic() || byte == b';') {
        return Err(format!("{value:?} is not valid in a cookie"));
    }
    Ok(format!("{name}={value}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_cookies_path_is_the_whole_segments_that_all_requests_of_its_rule_share() {
        for (rule, cookie) in [
            ("/", "/"),
            ("/a/", "/a"),
            ("/a.b", "/a.b"),
            ("/a(/|$)(.*)", "/a"),
            ("/a/.*", "/a"),
            ("/a/b+c", "/a"),
            ("/a;b", "/"),
        ] {
            assert_eq!(super::path_attribute(rule), format!("Path={cookie}"), "{rule}");
        }
    }
}
