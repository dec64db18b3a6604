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
use std::borrow::Cow;
use std::fs::File;
use std::path::Path;

const MIB_MAX: u64 = 4;

/// Reads a file of at most 4 MiB.
pub(super) fn bytes(path: &Path) -> Result<Vec<u8>, String> {
    // Opening a FIFO would block.
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err("it is not a regular file".into());
    }
    input::read_bytes(File::open(path).map_err(|error| error.to_string())?, MIB_MAX)
}

/// [`bytes()`] as text.
pub(super) fn text(path: &Path) -> Result<String, String> {
    input::decode(&bytes(path)?).map(Cow::into_owned)
}

/// The text of a file, which is empty if it cannot be read, and its documents that are not empty. See
/// [`salvage`] for `salvages`.
pub(super) fn read(path: &Path, errors: &Errors, salvages: bool) -> (String, Vec<Node>) {
    let file = path.display().to_string();
    let text = match text(path) {
        Ok(text) if text.trim().is_empty() => Err("it is empty".to_owned()),
        other => other,
    };
    match text {
        Ok(text) => {
            let documents = Dialect::Bounded.trees(&text).unwrap_or_else(|error| {
                let salvaged = match error.line {
                    Some(line) if salvages => salvage::without_one_app(&text, line),
                    _ => None,
                };
                let error = Error { file, ..error };
                match &salvaged {
                    Some((app, _)) => errors.add_about(app, error),
                    None => errors.add(error),
                }
                salvaged.map(|(_, documents)| documents).unwrap_or_default()
            });
            (text, documents)
        }
        Err(problem) => {
            errors.add(Error { file, problem, ..Error::default() });
            Default::default()
        }
    }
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
