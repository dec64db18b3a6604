//! Reads the YAML files of `up`.

pub(super) use input::error::{Blame, Errors};
pub(super) use input::field::Field;
pub(super) use input::mapping;
pub(super) use input::shape::{FromField, Others, Placed};

use super::salvage;
use input::dialect::Dialect;
use input::error::Error;
use input::yaml::Node;
use serde_json::json;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

const MIB_MAX: u64 = 4;

/// Reads a file of at most 4 MiB.
pub(super) fn bytes(path: &Path) -> Result<Vec<u8>, String> {
    // Opening a FIFO would block.
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err("it is not a regular file".into());
    }
    input::read_bytes(File::open(path).map_err(|error| error.to_string())?, MIB_MAX)
}

/// The documents of a file that are not empty. `None` if it cannot be read, or is not YAML. A syntax error in one app
/// does not hide the others: see [`salvage`].
pub(super) fn documents(path: &Path, text: &Result<Arc<str>, String>, errors: &Errors) -> Option<Vec<Node>> {
    let file = path.display().to_string();
    let problem = match text {
        Ok(text) if text.trim().is_empty() => "it is empty".to_owned(),
        Ok(text) => {
            let error = match Dialect::Bounded.trees(text) {
                Ok(documents) => return Some(documents),
                Err(error) => Error { file, ..error },
            };
            let salvaged = error.line.and_then(|line| salvage::without_one_app(text, line));
            match &salvaged {
                Some((app, _)) => errors.add_about(app, error),
                None => errors.add(error),
            }
            return salvaged.map(|(_, documents)| documents);
        }
        Err(problem) => problem.clone(),
    };
    errors.add(Error { file, problem, ..Error::default() });
    None
}

pub(super) fn boolean(field: &Field<'_>) -> Option<bool> {
    let text = field.text()?;
    truth(text).or_else(|| field.invalid(format_args!("{text:?} is neither true nor false")))
}

pub(super) fn truth(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => None,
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

/// What [`texts`] reads.
pub(super) struct Texts(pub(super) Vec<String>);

impl FromField<'_> for Texts {
    fn from_field(field: Field<'_>) -> Self {
        Texts(texts(&field))
    }
}
