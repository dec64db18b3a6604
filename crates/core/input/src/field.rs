//! Walks a tree so that each error names its file, line and field. A value of the wrong kind is
//! reported and then treated as absent, so one pass finds all errors.

use crate::dialect::Dialect;
use crate::error::{Error, Errors};
use crate::yaml::{Node, Value};
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use serde_path_to_error::Segment;
use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;

const NOT_A_SCALAR: &str = "must be a single value; put it in quotes if it has `{` or `: `";

/// A place in a document. It may be absent, and then has its parent's line.
#[derive(Clone)]
pub struct Field<'a> {
    value: &'a Value,
    line: u64,
    path: String,
    file: &'a Path,
    errors: &'a Errors,
}

impl<'a> Field<'a> {
    /// The whole document, whose errors go to `errors`.
    pub fn root(document: &'a Node, file: &'a Path, errors: &'a Errors) -> Field<'a> {
        Field { value: &document.value, line: document.line, path: String::new(), file, errors }
    }

    /// `FILE:LINE: FIELD`.
    pub fn place(&self) -> String {
        self.located("").to_string()
    }

    pub fn error(&self, problem: impl Display) {
        self.errors.add(self.located(problem));
    }

    /// True if an error about this very field has been reported.
    pub fn has_error(&self) -> bool {
        self.errors.has_at(&self.place())
    }

    fn located(&self, problem: impl Display) -> Error {
        let field = if self.path.is_empty() { "the document" } else { self.path.trim_start_matches('.') };
        let file = self.file.display().to_string();
        // A tree that was not read from a file has no lines.
        Error {
            file,
            line: Some(self.line).filter(|line| *line > 0),
            field: field.to_owned(),
            problem: problem.to_string(),
        }
    }

    /// Reports a problem, and returns `None`.
    pub fn invalid<T>(&self, problem: impl Display) -> Option<T> {
        self.error(problem);
        None
    }

    /// False for a key without a value, too.
    pub fn exists(&self) -> bool {
        !matches!(self.value, Value::Null)
    }

    pub fn is_list(&self) -> bool {
        matches!(self.value, Value::List(_))
    }

    pub fn is_mapping(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }

    /// Reports it if it is absent.
    pub fn required(self) -> Field<'a> {
        if !self.exists() {
            self.error("is missing");
        }
        self
    }

    fn child(&self, step: impl Display, node: Option<&'a Node>) -> Field<'a> {
        let (value, line) = node.map_or((&Value::Null, self.line), |node| (&node.value, node.line));
        Field { value, line, path: format!("{}{step}", self.path), ..*self }
    }

    fn entry(&self, key: &str, node: Option<&'a Node>) -> Field<'a> {
        self.child(if key.contains('.') { format!("[{key}]") } else { format!(".{key}") }, node)
    }

    fn map(&self) -> &'a [(String, Node)] {
        match self.value {
            Value::Map(entries) => entries,
            Value::Null => &[],
            _ => self.invalid("must be a mapping of `key: value`").unwrap_or_default(),
        }
    }

    pub fn get(&self, key: &str) -> Field<'a> {
        self.entry(key, self.map().iter().find(|(own, _)| own == key).map(|(_, node)| node))
    }

    /// The keys and values of this mapping, in the order of the file.
    pub fn entries(&self) -> impl Iterator<Item = (&'a str, Field<'a>)> {
        self.map().iter().map(|(key, node)| (key.as_str(), self.entry(key, Some(node))))
    }

    pub fn items(&self) -> Vec<Field<'a>> {
        match self.value {
            Value::List(items) => {
                items.iter().enumerate().map(|(at, item)| self.child(format_args!("[{at}]"), Some(item))).collect()
            }
            Value::Null => Vec::new(),
            _ => self.invalid("must be a list, such as [a, b]").unwrap_or_default(),
        }
    }

    /// Reports each key that is not among the words of `known`.
    pub fn only(self, known: &str) -> Field<'a> {
        self.refuse_unknown(known.split_whitespace());
        self
    }

    pub(crate) fn refuse_unknown<'k>(&self, known: impl Iterator<Item = &'k str> + Clone) {
        for (key, field) in self.entries().filter(|(key, _)| !known.clone().any(|known| known == *key)) {
            field.unknown(key, known.clone());
        }
    }

    /// Reports this field, whose key is `key`, and suggests one of `known`.
    pub fn unknown<'k>(&self, key: &str, known: impl Iterator<Item = &'k str>) {
        if self.errors.is_full() {
            return;
        }
        match crate::closest(key, known) {
            Some(known) => self.error(format_args!("unknown field; did you mean {known}?")),
            None => self.error("unknown field"),
        }
    }

    /// A scalar as it was written.
    pub fn text(&self) -> Option<&'a str> {
        match self.value {
            Value::Text(text) if text.contains('\0') => self.invalid("must not contain a NUL character"),
            Value::Text(text) => Some(text),
            Value::Null | Value::Interpreted(_) => None,
            Value::List(_) => self.invalid("must be a single value, not a list"),
            Value::Map(_) => self.invalid(NOT_A_SCALAR),
        }
    }

    /// `what` completes "is not".
    pub fn parse<T: FromStr>(&self, what: &str) -> Option<T> {
        let text = self.text()?;
        text.trim().parse().ok().or_else(|| self.invalid(format_args!("{text:?} is not {what}")))
    }

    /// A whole number from 0 up.
    pub fn count(&self) -> Option<u32> {
        self.parse("a whole number from 0 up")
    }

    /// A list, or one text with commas.
    pub fn words(&self) -> Vec<&'a str> {
        let fields = if self.is_list() { self.items() } else { vec![self.clone()] };
        let words = fields.iter().filter_map(Field::text).flat_map(|text| text.split(',')).map(str::trim);
        words.filter(|word| !word.is_empty()).collect()
    }

    /// Reads a structured annotation. Kubernetes requires text, so text is parsed as JSON or YAML.
    pub fn embedded<T>(&self, read: impl FnOnce(&Field<'_>) -> Option<T>) -> Option<T> {
        let Value::Text(text) = self.value else { return self.exists().then(|| read(self)).flatten() };
        let mut documents = Dialect::Bounded.trees(text).map_err(|error| self.error(error.problem)).ok()?;
        if documents.len() > 1 {
            return self.invalid("must be one YAML document; remove the `---`");
        }
        documents.iter_mut().for_each(|document| document.visit(&|node| node.line = self.line));
        read(&self.child("", documents.first()))
    }

    /// Deserializes it, and returns `None` if it is absent or invalid. A scalar stays text, unless
    /// `interpret` makes more of its key and text. An error does not quote a value of the wrong type.
    pub fn typed<T: DeserializeOwned>(&self, interpret: fn(&str, &str) -> Option<Json>) -> Option<T> {
        let key = self.path.rsplit('.').next().unwrap_or_default();
        let error = match serde_path_to_error::deserialize(json(self.value, key, interpret)) {
            Ok(typed) => return typed,
            Err(error) => error,
        };
        let field = error.path().iter().fold(self.clone(), |field, segment| match (segment, field.value) {
            (Segment::Seq { index }, Value::List(items)) => field.child(segment, items.get(*index)),
            (Segment::Map { key }, _) => field.get(key),
            _ => field,
        });
        let message = error.inner().to_string();
        if !message.starts_with("invalid") {
            return field.invalid(message);
        }
        match message.rsplit_once(", expected ") {
            Some((_, "u16" | "u32" | "i32")) => field.invalid("must be a whole number that is not negative"),
            Some((_, "a string")) => field.invalid(NOT_A_SCALAR),
            Some((_, expected)) if expected.starts_with("struct") => field.invalid("must be a mapping"),
            Some((_, expected)) => field.invalid(format_args!("must be {expected}")),
            None => field.invalid(message),
        }
    }
}

fn json(value: &Value, key: &str, interpret: fn(&str, &str) -> Option<Json>) -> Json {
    match value {
        Value::Null | Value::Interpreted(_) => Json::Null,
        Value::Text(text) => interpret(key, text).unwrap_or_else(|| text.as_str().into()),
        Value::List(items) => items.iter().map(|item| json(&item.value, key, interpret)).collect(),
        Value::Map(entries) => entries.iter().map(|(key, node)| (key, json(&node.value, key, interpret))).collect(),
    }
}
