//! Finds the fields that decoding leaves unread. A cluster's Gateway API can be newer than this program, and such a
//! field may hold an access check.

use super::api::Object;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_ignored::Path;
use serde_json::Value;

/// An object, and what was not understood of it.
pub struct Decoded<S> {
    pub(crate) object: Object<S>,
    pub(crate) unknown: UnknownFields,
}

/// The paths of a spec's unknown fields that have a value, such as `spec.listeners[0].filters`.
#[derive(Default, PartialEq)]
pub(crate) struct UnknownFields(Vec<String>);

impl<'de, S: Default + DeserializeOwned> Deserialize<'de> for Decoded<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Decoded<S>, D::Error> {
        let whole = Value::deserialize(deserializer)?;
        let mut unknown = Vec::new();
        let mut note = |path: Path<'_>| {
            let (name, value) = locate(&path, &whole);
            if name.starts_with("spec.") && has_value(value) {
                unknown.push(name);
            }
        };
        let object = serde_path_to_error::deserialize(serde_ignored::Deserializer::new(&whole, &mut note));
        Ok(Decoded { object: object.map_err(D::Error::custom)?, unknown: UnknownFields(unknown) })
    }
}

impl UnknownFields {
    pub(crate) fn all(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// Returns the paths that begin with `start`, without it.
    pub(super) fn after(&self, start: &str) -> impl Iterator<Item = &str> {
        self.all().filter_map(move |path| path.strip_prefix(start))
    }

    /// Returns the first path that does not begin with `start`.
    pub(super) fn outside(&self, start: &str) -> Option<&str> {
        self.all().find(|path| !path.starts_with(start))
    }
}

/// Returns the text of a problem with the unknown field at `path`.
pub(crate) fn refusal(path: &str) -> String {
    format!("{path}: is unknown to this version of Zeroscale, and may restrict access")
}

/// Returns a path as people write it, and the value there.
fn locate<'v>(path: &Path<'_>, whole: &'v Value) -> (String, &'v Value) {
    match path {
        Path::Root => (String::new(), whole),
        Path::Seq { parent, index } => {
            let (name, list) = locate(parent, whole);
            (format!("{name}[{index}]"), &list[index])
        }
        Path::Map { parent, key } => {
            let (name, map) = locate(parent, whole);
            (if name.is_empty() { key.clone() } else { format!("{name}.{key}") }, &map[key])
        }
        Path::Some { parent } | Path::NewtypeStruct { parent } | Path::NewtypeVariant { parent } => {
            locate(parent, whole)
        }
    }
}

/// `false` and 0 are values, because either may forbid something.
fn has_value(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => fields.values().any(has_value),
        Value::Bool(_) | Value::Number(_) => true,
    }
}
