//! The error of every YAML file, and a bounded list of them.

use crate::printable;
use std::cell::RefCell;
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
pub struct Errors(RefCell<Vec<String>>);

impl Errors {
    /// Ignores a repeated error, and any beyond the first 20.
    pub fn add(&self, error: impl Display) {
        if self.is_full() {
            return;
        }
        let mut all = self.0.borrow_mut();
        let error = printable(&error.to_string().chars().take(ERROR_LENGTH_MAX).collect::<String>());
        if !all.contains(&error) {
            all.push(error);
        }
    }

    /// True if a further error would not be shown, so that its text need not be worked out.
    pub fn is_full(&self) -> bool {
        self.0.borrow().len() >= ERRORS_MAX
    }

    /// True if an error starts with this place.
    pub fn has_at(&self, place: &str) -> bool {
        self.0.borrow().iter().any(|error| error.strip_prefix(place).is_some_and(|rest| rest.starts_with(": ")))
    }

    /// Returns `value` if there were no errors.
    pub fn or<T>(self, value: T) -> Result<T, Vec<String>> {
        let all = self.0.into_inner();
        if all.is_empty() { Ok(value) } else { Err(all) }
    }
}
