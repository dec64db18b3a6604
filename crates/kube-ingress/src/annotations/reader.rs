//! Takes ingress-nginx's annotations one by one, so that those which nothing has taken can be reported.

use crate::{Problem, Reason};
use std::collections::BTreeMap;
use std::str::FromStr;

pub const PREFIX: &str = "nginx.ingress.kubernetes.io/";

pub(super) struct Reader<'a> {
    /// By name, without the prefix.
    pub(super) unread: BTreeMap<&'a str, &'a str>,
    pub(super) problems: Vec<Problem>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(annotations: &'a BTreeMap<String, String>) -> Reader<'a> {
        let ours = annotations.iter().filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?, value.trim())));
        Reader { unread: ours.collect(), problems: Vec::new() }
    }

    /// An empty value counts as none, as charts write them.
    pub(super) fn text(&mut self, name: &str) -> Option<&'a str> {
        self.unread.remove(name).filter(|value| !value.is_empty())
    }

    /// An invalid value is reported and has no effect.
    pub(super) fn optional<T>(&mut self, name: &str, parse: impl FnOnce(&str) -> Result<T, String>) -> Option<T> {
        parse(self.text(name)?).map_err(|error| self.ignore(name, &error)).ok()
    }

    /// An invalid value, an empty one too, closes the routes.
    pub(super) fn vital<T>(&mut self, name: &str, parse: impl FnOnce(&str) -> Result<T, String>) -> Option<T> {
        parse(self.unread.remove(name)?).map_err(|error| self.close(name, &error)).ok()
    }

    pub(super) fn flag(&mut self, name: &str) -> Option<bool> {
        self.optional(name, flag)
    }

    pub(super) fn count(&mut self, name: &str) -> Option<u32> {
        self.optional(name, |text| parse(text, "a whole number from 0 up"))
    }

    pub(super) fn ignore(&mut self, name: &str, cause: &str) {
        self.problems
            .push(Problem::new(Reason::AnnotationIgnored, format!("{PREFIX}{name}: {cause}; it has no effect")));
    }

    pub(super) fn close(&mut self, name: &str, cause: &str) {
        self.problems.push(Problem::closing(&format!("{PREFIX}{name}"), cause));
    }
}

/// Go's spellings.
pub(super) fn flag(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "1" => Ok(true),
        "false" | "f" | "0" => Ok(false),
        _ => Err(format!("{text:?} is neither true nor false")),
    }
}

/// `what` completes "is not".
pub(super) fn parse<T: FromStr>(text: &str, what: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text:?} is not {what}"))
}
