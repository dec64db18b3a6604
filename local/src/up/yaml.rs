//! Reads the YAML files of `up`, and collects their errors.

mod field;

pub(super) use field::Field;

use input::printable;
use input::yaml::Node;
use std::cell::RefCell;
use std::fmt::Display;
use std::path::Path;

const MIB_MAX: u64 = 4;
const ERRORS_MAX: usize = 20;
/// Characters of one error, which may quote a value.
const ERROR_LENGTH_MAX: usize = 600;

/// The errors found so far, each as `FILE:LINE: FIELD: PROBLEM`.
#[derive(Default)]
pub(super) struct Errors(RefCell<Vec<String>>);

impl Errors {
    pub(super) fn add(&self, error: impl Display) {
        let mut all = self.0.borrow_mut();
        let error = printable(&error.to_string().chars().take(ERROR_LENGTH_MAX).collect::<String>());
        if all.len() < ERRORS_MAX && !all.contains(&error) {
            all.push(error);
        }
    }

    pub(super) fn or<T>(self, value: T) -> Result<T, Vec<String>> {
        let all = self.0.into_inner();
        if all.is_empty() { Ok(value) } else { Err(all) }
    }
}

/// Reads a file of at most 4 MiB.
pub(super) fn bytes(path: &Path) -> Result<Vec<u8>, String> {
    // Opening a FIFO would block.
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err("it is not a regular file".into());
    }
    input::file::read(path, MIB_MAX)
}

/// The documents of a file that are not empty.
pub(super) fn read(path: &Path) -> Result<Vec<Node>, String> {
    let text = bytes(path).and_then(|bytes| input::file::unicode(&bytes));
    let text = text.map_err(|error| format!("{}: {error}", path.display()))?;
    if text.trim().is_empty() {
        return Err(format!("{}: it is empty", path.display()));
    }
    input::yaml::parse(&text).map_err(|(line, error)| format!("{}:{line}: {error}", path.display()))
}
