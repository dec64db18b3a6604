//! Regular expressions in routes. They match in linear time, so they have no look-around or back-references.

use http::HeaderName;
use regex::bytes::{Captures, Regex, RegexBuilder};
use std::hash::{Hash, Hasher};

/// The Gateway API's limit for a header's value.
const TEXT_MAX: usize = 4096;
/// Of the compiled form, and of each thread's cache for it.
const MEMORY_MAX: usize = 256 << 10;
/// The sizes by which patterns are counted. The library tells a size only by refusing a lower limit.
const SIZE_CLASSES: [usize; 3] = [8 << 10, 64 << 10, MEMORY_MAX];
/// Of all patterns of one object.
const TOTAL_MIB_MAX: usize = 32;

/// The part of a request that a pattern is matched against.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Subject {
    /// Normalized, and percent-encoded.
    Path,
    /// Any of its values.
    Header(HeaderName),
    /// Its first value, after percent-decoding.
    Query(Box<str>),
}

#[derive(Clone, Debug)]
pub struct Pattern {
    text: Box<str>,
    regex: Regex,
    /// One of [`SIZE_CLASSES`].
    size: usize,
}

/// Bounds the memory of one object's patterns.
#[derive(Default)]
pub struct PatternBudget {
    used: usize,
}

impl PatternBudget {
    /// Returns the result of `compile`, unless the budget is spent. A failure counts as the largest pattern, because it
    /// may take as long.
    pub fn compile(&mut self, compile: impl FnOnce() -> Result<Pattern, String>) -> Result<Pattern, String> {
        if self.is_spent() {
            return Err(format!(
                "the object's regular expressions exceed the limit of {TOTAL_MIB_MAX} MiB, once compiled"
            ));
        }
        let compiled = compile();
        self.used += compiled.as_ref().map_or(MEMORY_MAX, |pattern| pattern.size);
        compiled
    }

    pub fn is_spent(&self) -> bool {
        self.used >= TOTAL_MIB_MAX << 20
    }
}

impl Pattern {
    /// Matches a whole value.
    pub fn whole(text: &str) -> Result<Pattern, String> {
        // Alone first, because `a)(b` would be valid inside the group.
        Pattern::anywhere(text)?;
        Pattern::new(text, &format!("^(?:{text})$"))
    }

    /// Matches the start of a value in any case, as ingress-nginx matches paths.
    pub fn start(text: &str) -> Result<Pattern, String> {
        Pattern::new(text, &format!("(?i)^{text}"))
    }

    /// Matches any part of a value.
    pub fn anywhere(text: &str) -> Result<Pattern, String> {
        Pattern::new(text, text)
    }

    /// Matches `expression` at the start of a value in its own case, but ranks like `text`.
    pub fn ranked_as(text: &str, expression: &str) -> Result<Pattern, String> {
        Pattern::new(text, &format!("^{expression}"))
    }

    /// Stands in for a path or pattern that is invalid. It has the same rank, and matches at least the same paths.
    pub fn covering(text: &str) -> Pattern {
        let prefix = literal_start(text);
        let regex = Regex::new(&format!("(?i-u)^{prefix}")).expect("the prefix is short and has only literals");
        Pattern { text: text.into(), regex, size: SIZE_CLASSES[0] }
    }

    pub(crate) fn new(text: &str, expression: &str) -> Result<Pattern, String> {
        if text.len() > TEXT_MAX {
            return Err(format!("a regular expression of {} bytes; the limit is {TEXT_MAX}", text.len()));
        }
        if !text.is_ascii() {
            return Err(format!("{text:?} must be ASCII; percent-encode other characters of a path"));
        }
        let build = |size| {
            let regex =
                RegexBuilder::new(expression).unicode(false).size_limit(size).dfa_size_limit(MEMORY_MAX).build()?;
            Ok(Pattern { text: text.into(), regex, size })
        };
        let [small, medium, large] = SIZE_CLASSES;
        build(small).or_else(|_| build(medium)).or_else(|_| build(large)).map_err(|error: regex::Error| {
            let error = error.to_string();
            let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            format!("{text:?} is not a supported regular expression: {cause}")
        })
    }

    /// The pattern that matches just this text.
    pub fn escape(text: &str) -> String {
        regex::escape(text)
    }

    /// As it was written.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub fn is_match(&self, value: &[u8]) -> bool {
        self.regex.is_match(value)
    }

    pub fn captures<'v>(&self, value: &'v [u8]) -> Option<Captures<'v>> {
        self.regex.captures(value)
    }
}

/// What every path starts with that the regular expression matches.
pub(crate) fn literal_start(text: &str) -> &str {
    let start = text.trim_start_matches('^');
    let is_literal = |next: char| next.is_ascii_alphanumeric() || "/-_~".contains(next);
    let mut end = start.find(|next| !is_literal(next)).unwrap_or(start.len()).min(256);
    if start[end..].starts_with(['?', '*', '{']) {
        end = end.saturating_sub(1);
    }
    let mut depth = 0;
    let has_alternatives = start.bytes().any(|byte| {
        depth += i32::from(byte == b'(') - i32::from(byte == b')');
        byte == b'|' && depth <= 0
    });
    if has_alternatives || !start.starts_with('/') { "" } else { &start[..end] }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        self.text == other.text && self.regex.as_str() == other.regex.as_str()
    }
}

impl Eq for Pattern {}

impl Hash for Pattern {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.regex.as_str().hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_anchored_as_its_source_defines() {
        let matches = |new: fn(&str) -> Result<Pattern, String>| {
            ["/a", "/A", "/a/x", "/x/a"].map(|path| new("/b|/a").unwrap().is_match(path.as_bytes()))
        };
        assert_eq!(matches(Pattern::whole), [true, false, false, false]);
        assert_eq!(matches(Pattern::anywhere), [true, false, true, true]);
        assert!(Pattern::start("/a").is_ok_and(|pattern| pattern.is_match(b"/A/x") && !pattern.is_match(b"/x/a")));
    }

    #[test]
    fn what_needs_backtracking_or_much_memory_is_refused() {
        for bad in ["/(?!admin)", r"/(a)\1", "/a)(b", "/(a{999}){999}", "/café", &"a".repeat(5000)] {
            assert!(Pattern::whole(bad).is_err_and(|error| !error.contains('\n')), "{bad}");
        }
    }

    #[test]
    fn a_stand_in_matches_all_that_the_pattern_would() {
        for (text, inside, outside) in [
            ("/admin/(?!open)(a|b)", "/ADMIN/a", Some("/shop")),
            ("/admins?(?=/)", "/admin/", Some("/adm")),
            ("/café", "/caf%C3%A9", Some("/tea")),
            ("/a(?!x)|/b", "/b", None),
            ("admin(?!x)", "/", None),
        ] {
            let pattern = Pattern::covering(text);
            assert!(pattern.is_match(inside.as_bytes()), "{text}");
            assert!(!outside.is_some_and(|path| pattern.is_match(path.as_bytes())), "{text}");
        }
    }
}
