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

    /// Takes an annotation's value. An empty value counts as none, because charts write those.
    pub(super) fn text(&mut self, name: &str) -> Option<&'a str> {
        self.unread.remove(name).filter(|value| !value.is_empty())
    }

    /// Whether the annotation is still unread, and has a value.
    pub(super) fn has(&self, name: &str) -> bool {
        self.unread.get(name).is_some_and(|value| !value.is_empty())
    }

    /// Drops the annotation if it is empty, which [`Reader::or_close`] would take for a mistake.
    pub(super) fn skip_if_empty(&mut self, name: &str) {
        if !self.has(name) {
            self.unread.remove(name);
        }
    }

    /// Takes and parses an annotation. An invalid value is reported and has no effect.
    pub(super) fn or_ignore<T>(&mut self, name: &str, parse: impl FnOnce(&str) -> Result<T, String>) -> Option<T> {
        let parsed = parse(self.text(name)?);
        if let Err(error) = &parsed {
            self.ignore(name, error);
        }
        parsed.ok()
    }

    /// Takes and parses an annotation. An invalid value, an empty one too, closes the routes.
    pub(super) fn or_close<T>(&mut self, name: &str, parse: impl FnOnce(&str) -> Result<T, String>) -> Option<T> {
        let parsed = parse(self.unread.remove(name)?);
        if let Err(error) = &parsed {
            self.close(name, error);
        }
        parsed.ok()
    }

    pub(super) fn flag(&mut self, name: &str) -> Option<bool> {
        self.or_ignore(name, flag)
    }

    pub(super) fn count(&mut self, name: &str) -> Option<u32> {
        self.or_ignore(name, |text| parse(text, "a whole number from 0 up"))
    }

    /// Reports that the annotation has no effect.
    pub(super) fn ignore(&mut self, name: &str, cause: &str) {
        self.problems
            .push(Problem::new(Reason::AnnotationIgnored, format!("{PREFIX}{name}: {cause}; it has no effect")));
    }

    /// Reports that the annotation makes the routes refuse all requests.
    pub(super) fn close(&mut self, name: &str, cause: &str) {
        self.problems.push(Problem::closing(&format!("{PREFIX}{name}"), cause));
    }
}

/// Parses a boolean in any of Go's spellings.
pub(crate) fn flag(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "1" => Ok(true),
        "false" | "f" | "0" => Ok(false),
        _ => Err(format!("{text:?} is neither true nor false")),
    }
}

/// Parses with `FromStr`. `what` names the expected value for the error, as in "a header name".
pub(super) fn parse<T: FromStr>(text: &str, what: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text:?} is not {what}"))
}
