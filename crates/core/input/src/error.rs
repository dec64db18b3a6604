//! The error of every YAML file, and a bounded list of them.

use crate::printable;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Display};

const ERRORS_MAX: usize = 20;
/// Characters of one error, which may quote a value.
const ERROR_LENGTH_MAX: usize = 600;

/// Displays as `FILE:LINE: FIELD: PROBLEM`, without the parts that are empty.
#[derive(Debug, Default)]
pub struct Error {
    /// Empty if the caller names the file itself.
    pub file: String,
    /// Counted from 1.
    pub line: Option<u64>,
    /// A path such as `spec.triggers[0].type`.
    pub field: String,
    /// What is wrong, and if possible how to fix it.
    pub problem: String,
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = match (self.file.as_str(), self.line) {
            (file, None) => file.to_owned(),
            ("", Some(line)) => format!("line {line}"),
            (file, Some(line)) => format!("{file}:{line}"),
        };
        let parts = [&*place, &self.field, &self.problem].into_iter().filter(|part| !part.is_empty());
        f.write_str(&printable(&Vec::from_iter(parts).join(": ")))
    }
}

impl From<Error> for String {
    fn from(error: Error) -> String {
        error.to_string()
    }
}

/// The errors found so far, as they are shown.
#[derive(Default)]
pub struct Errors {
    all: RefCell<Vec<String>>,
    /// See [`Errors::about`].
    subject: RefCell<Option<String>>,
    /// The first error of each subject, however many errors there are.
    firsts: RefCell<BTreeMap<Option<String>, String>>,
}

/// Errors, and the parts of the input that have them.
#[derive(Debug, Default)]
pub struct Blame {
    pub errors: Vec<String>,
    /// The first error of each subject.
    pub by_subject: BTreeMap<String, String>,
    /// An error has no subject, so no part of the input can be trusted.
    pub is_general: bool,
}

impl Errors {
    /// Ignores a repeated error, and any beyond the first 20.
    pub fn add(&self, error: impl Display) {
        if self.is_full() {
            return;
        }
        let mut all = self.all.borrow_mut();
        let error = printable(&error.to_string().chars().take(ERROR_LENGTH_MAX).collect::<String>());
        let is_new = !all.contains(&error);
        let subject = self.subject.borrow().clone();
        if is_new || subject.is_some() {
            self.firsts.borrow_mut().entry(subject).or_insert_with(|| error.clone());
        }
        if is_new && all.len() < ERRORS_MAX {
            all.push(error);
        }
    }

    /// Blames the errors that `check` adds on one part of the input, such as a service.
    pub fn about<T>(&self, subject: &str, check: impl FnOnce() -> T) -> T {
        let outer = self.subject.replace(Some(subject.to_owned()));
        let checked = check();
        self.subject.replace(outer);
        checked
    }

    /// Adds an error of that subject.
    pub fn add_about(&self, subject: &str, error: impl Display) {
        self.about(subject, || self.add(error));
    }

    pub fn blames(&self, subject: &str) -> bool {
        self.firsts.borrow().contains_key(&Some(subject.to_owned()))
    }

    /// True if a further error would be in the list. Beyond that, only the first of each subject is kept.
    pub fn has_room(&self) -> bool {
        self.all.borrow().len() < ERRORS_MAX
    }

    /// True if a further error would not be shown, so that its text need not be worked out.
    pub fn is_full(&self) -> bool {
        !self.has_room() && self.firsts.borrow().contains_key(&*self.subject.borrow())
    }

    /// True if an error starts with this place.
    pub(crate) fn has_at(&self, place: &str) -> bool {
        self.all.borrow().iter().any(|error| error.strip_prefix(place).is_some_and(|rest| rest.starts_with(": ")))
    }

    /// Returns `value` if there were no errors.
    pub fn or<T>(self, value: T) -> Result<T, Vec<String>> {
        self.blame().map_or(Ok(value), |blame| Err(blame.errors))
    }

    /// `None` if there were no errors.
    pub fn blame(self) -> Option<Blame> {
        let errors = self.all.into_inner();
        let firsts = self.firsts.into_inner();
        let is_general = firsts.contains_key(&None);
        let by_subject = firsts.into_iter().filter_map(|(subject, error)| Some((subject?, error))).collect();
        (!errors.is_empty()).then_some(Blame { errors, by_subject, is_general })
    }
}
