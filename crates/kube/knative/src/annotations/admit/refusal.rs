//! Formats validation errors as Knative's admission webhook does.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub message: String,
    /// The annotations that it applies to, sorted.
    pub paths: Vec<String>,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.message, self.paths.join(", "))
    }
}

/// Collects errors by message.
#[derive(Default)]
pub(super) struct Refusals(BTreeMap<String, BTreeSet<String>>);

impl Refusals {
    pub(super) fn add(&mut self, message: String, paths: &[&str]) {
        self.0.entry(message).or_default().extend(paths.iter().map(|path| path.to_string()));
    }

    /// Adds an error for a malformed or unknown value.
    pub(super) fn invalid(&mut self, value: &str, path: &str) {
        self.add(format!("invalid value: {value}"), &[path]);
    }

    /// Adds an error for a value outside its range.
    pub(super) fn out_of_bounds(&mut self, value: &str, [least, most]: [&str; 2], path: &str) {
        self.add(format!("expected {least} <= {value} <= {most}"), &[path]);
    }

    /// The errors, sorted by message.
    pub(super) fn merged(self) -> Vec<Refusal> {
        let refusal =
            |(message, paths): (String, BTreeSet<String>)| Refusal { message, paths: paths.into_iter().collect() };
        self.0.into_iter().map(refusal).collect()
    }
}
