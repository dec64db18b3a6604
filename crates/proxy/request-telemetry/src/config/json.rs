//! Fields of a JSON object, read as Go's decoder reads them: unknown fields
//! and nulls are accepted, and a wrong type is an error.

use runtime::config::unused;
use serde_json::{Map, Value};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

/// A JSON object, and its path for error messages.
pub(super) struct Fields {
    path: String,
    map: Map<String, Value>,
    /// The paths that were asked for, in the whole document.
    read: Rc<RefCell<BTreeSet<String>>>,
}

/// Returns a warning for each key in the JSON of `variable` that is not among the `known` paths, such as `httpGet.path`.
/// The content of a key is free if no known path leads into it.
pub fn unused_keys(variable: &str, json: &str, known: &[&str]) -> Vec<String> {
    let mut paths = Vec::new();
    find_unknown(&serde_json::from_str(json).unwrap_or_default(), "", known, &mut paths);
    let warnings = paths.iter().map(|path| {
        let advice = unused::nearest(path, known).map(|known| format!("; did you mean {known}?"));
        format!("{variable}: {} has no effect{}", path.escape_default(), advice.unwrap_or_default())
    });
    warnings.collect()
}

fn find_unknown(value: &Value, prefix: &str, known: &[&str], found: &mut Vec<String>) {
    for item in value.as_array().into_iter().flatten() {
        find_unknown(item, prefix, known, found);
    }
    for (key, value) in value.as_object().into_iter().flatten() {
        let path = format!("{prefix}{key}");
        let inner_prefix = format!("{path}.");
        if known.iter().any(|known| known.starts_with(&inner_prefix)) {
            find_unknown(value, &inner_prefix, known, found);
        } else if !known.contains(&path.as_str()) {
            found.push(path);
        }
    }
}

impl Fields {
    pub(super) fn parse(text: &str, errors: &mut Vec<String>) -> Fields {
        let map = if text.trim().is_empty() {
            Map::new()
        } else {
            match serde_json::from_str(text) {
                Ok(Value::Object(map)) => map,
                Ok(Value::Null) => Map::new(),
                Ok(_) => {
                    errors.push("OBSERVABILITY_CONFIG: is not a JSON object".to_owned());
                    Map::new()
                }
                Err(error) => {
                    errors.push(format!("OBSERVABILITY_CONFIG: is not JSON: {error}"));
                    Map::new()
                }
            }
        };
        Fields { path: String::new(), map, read: Rc::default() }
    }

    /// Returns a warning for each key that nobody has asked for. `text` is the whole document.
    pub(super) fn unread(&self, text: &str) -> Vec<String> {
        let read = self.read.borrow();
        unused_keys("OBSERVABILITY_CONFIG", text, &Vec::from_iter(read.iter().map(String::as_str)))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Formats an error for one field.
    pub(super) fn error(&self, name: &str, text: &str) -> String {
        format!("OBSERVABILITY_CONFIG: {}{name}: {text}", self.path)
    }

    fn get(&self, name: &str) -> Option<&Value> {
        let exact = self.map.get_key_value(name);
        // Go's decoder matches names case-insensitively.
        let found = exact.or_else(|| self.map.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)));
        let spelling = found.map_or(name, |(key, _)| key);
        self.read.borrow_mut().insert(format!("{}{spelling}", self.path));
        found.map(|(_, value)| value).filter(|value| !value.is_null())
    }

    fn read<T>(
        &self,
        name: &str,
        what: &str,
        errors: &mut Vec<String>,
        as_type: impl Fn(&Value) -> Option<T>,
    ) -> Option<T> {
        let value = self.get(name)?;
        let read = as_type(value);
        if read.is_none() {
            errors.push(self.error(name, &format!("{value} is not a JSON {what}")));
        }
        read
    }

    pub(super) fn object(&self, name: &str, errors: &mut Vec<String>) -> Fields {
        let map = self.read(name, "object", errors, |value| value.as_object().cloned()).unwrap_or_default();
        Fields { path: format!("{}{name}.", self.path), map, read: self.read.clone() }
    }

    pub(super) fn string(&self, name: &str, errors: &mut Vec<String>) -> String {
        self.optional_string(name, errors).unwrap_or_default()
    }

    pub(super) fn optional_string(&self, name: &str, errors: &mut Vec<String>) -> Option<String> {
        self.read(name, "string", errors, |value| value.as_str().map(str::to_owned))
    }

    pub(super) fn boolean(&self, name: &str, errors: &mut Vec<String>) -> bool {
        self.read(name, "boolean", errors, Value::as_bool).unwrap_or_default()
    }

    pub(super) fn integer(&self, name: &str, errors: &mut Vec<String>) -> i64 {
        self.read(name, "integer", errors, Value::as_i64).unwrap_or_default()
    }

    pub(super) fn number(&self, name: &str, errors: &mut Vec<String>) -> Option<f64> {
        self.read(name, "number", errors, Value::as_f64)
    }
}
