//! Reads the YAML files of `up`.

pub(super) use input::internal::{Errors, Field};

use input::internal::{Dialect, Error};
use input::yaml::Node;
use serde_json::json;
use std::path::Path;

const MIB_MAX: u64 = 4;

/// Reads a file of at most 4 MiB.
pub(super) fn bytes(path: &Path) -> Result<Vec<u8>, String> {
    // Opening a FIFO would block.
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err("it is not a regular file".into());
    }
    input::file::read(path, MIB_MAX)
}

/// The documents of a file that are not empty.
pub(super) fn read(path: &Path) -> Result<Vec<Node>, Error> {
    let file = path.display().to_string();
    match bytes(path).and_then(|bytes| input::file::unicode(&bytes)) {
        Ok(text) if text.trim().is_empty() => Err(Error { file, problem: "it is empty".into(), ..Error::default() }),
        Ok(text) => Dialect::Bounded.trees(&text).map_err(|error| Error { file, ..error }),
        Err(problem) => Err(Error { file, problem, ..Error::default() }),
    }
}

pub(super) fn boolean(field: &Field<'_>) -> Option<bool> {
    let text = field.text()?;
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => field.invalid(format_args!("{text:?} is neither true nor false")),
    }
}

/// Whether it has a value other than an empty text, list or mapping.
pub(super) fn is_set(field: &Field<'_>) -> bool {
    field.typed(|_, _| None).is_some_and(|value| ![json!(""), json!([]), json!({})].contains(&value))
}

/// A list in which no item may be empty.
pub(super) fn texts(field: &Field<'_>) -> Vec<String> {
    field.items().into_iter().filter_map(|item| item.required().text().map(str::to_owned)).collect()
}
