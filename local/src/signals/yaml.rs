//! Parses a triggers file without changing or showing the credentials in it.

use serde::de::{DeserializeOwned, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fmt;

/// The documents of `text`. Trigger metadata and Secret data stay as written: YAML's own types would
/// turn the password `0x1F` into 31 and the list name `1.10` into 1.1.
pub(super) fn documents(text: &str) -> Result<Vec<Value>, String> {
    let documents: Vec<Document> = serde_saphyr::from_str_multiple(text).map_err(|error| {
        // The parser's messages can quote the line, or a password that starts with `*` or `!`.
        let message = error.without_snippet().to_string();
        let problem = if message.contains("duplicate") {
            "a key appears twice"
        } else if message.contains("tab") {
            "YAML cannot be indented with tabs"
        } else if text.contains('\u{a0}') {
            "invalid YAML; replace the file's no-break spaces (U+00A0) with plain ones"
        } else {
            "invalid YAML, or not a list of triggers; check the indentation, and quote values with special characters"
        };
        match error.location() {
            Some(at) => format!("line {}, column {}: {problem}", at.line(), at.column()),
            None => problem.to_owned(),
        }
    })?;
    Ok(documents.into_iter().map(|document| document.0).filter(|document| !document.is_null()).collect())
}

/// Converts `value`, which is at `path`. An error names the field.
pub(super) fn typed<T: DeserializeOwned>(value: Value, path: &str) -> Result<T, String> {
    serde_path_to_error::deserialize(value).map_err(|error| {
        let message = error.inner().to_string();
        // serde quotes a value of the wrong type.
        let problem = match message.rsplit_once(", expected ").filter(|_| message.starts_with("invalid")) {
            Some((_, "u32" | "i32")) => "must be a whole number that is not negative".to_owned(),
            Some((_, expected)) if expected.starts_with("struct") => "must be a mapping".to_owned(),
            Some((_, expected)) => format!("must be {expected}"),
            None => message,
        };
        let field = format!("{path}.{}", error.path()).replace(".[", "[");
        format!("{}: {problem}", field.trim_matches('.'))
    })
}

struct Document(Value);

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Document, D::Error> {
        DeserializeSeed::deserialize(Place::Object, deserializer).map(Document)
    }
}

/// The places of a document that lead to text.
#[derive(Clone, Copy)]
enum Place {
    /// A document or its `spec`.
    Object,
    /// A list of triggers, or one of them.
    Triggers,
}

impl<'de> DeserializeSeed<'de> for Place {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Place {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or a mapping")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element_seed(Place::Triggers).transpose()).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            let value = match (self, key.as_str()) {
                (Place::Object, "spec") => entries.next_value_seed(Place::Object)?,
                (Place::Object, "triggers") => entries.next_value_seed(Place::Triggers)?,
                (Place::Object, "data" | "stringData") | (Place::Triggers, "metadata") => {
                    let texts: Option<BTreeMap<String, Option<String>>> = entries.next_value()?;
                    texts.into_iter().flatten().map(|(key, text)| (key, text.unwrap_or_default())).collect()
                }
                _ => entries.next_value()?,
            };
            object.insert(key, value);
        }
        Ok(Value::Object(object))
    }
}
