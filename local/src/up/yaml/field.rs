//! Walks a tree so that each error names its file, line and field. A value of the wrong kind is
//! reported and then treated as absent, so one pass finds all errors.

use super::Errors;
use input::yaml::{self, Node, Value};
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;

/// A place in a document. It may be absent, and then has its parent's line.
#[derive(Clone)]
pub(in crate::up) struct Field<'a> {
    value: &'a Value,
    line: u64,
    path: String,
    file: &'a Path,
    errors: &'a Errors,
}

impl<'a> Field<'a> {
    pub(in crate::up) fn root(document: &'a Node, file: &'a Path, errors: &'a Errors) -> Field<'a> {
        Field { value: &document.value, line: document.line, path: String::new(), file, errors }
    }

    /// `FILE:LINE: FIELD`.
    pub(in crate::up) fn place(&self) -> String {
        let path = if self.path.is_empty() { "the document" } else { self.path.trim_start_matches('.') };
        format!("{}:{}: {path}", self.file.display(), self.line)
    }

    pub(in crate::up) fn error(&self, problem: impl Display) {
        self.errors.add(format_args!("{}: {problem}", self.place()));
    }

    /// Reports a problem, and returns `None`.
    pub(in crate::up) fn invalid<T>(&self, problem: impl Display) -> Option<T> {
        self.error(problem);
        None
    }

    pub(in crate::up) fn exists(&self) -> bool {
        !matches!(self.value, Value::Null)
    }

    /// Reports it if it is absent.
    pub(in crate::up) fn required(self) -> Field<'a> {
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

    pub(in crate::up) fn get(&self, key: &str) -> Field<'a> {
        self.entry(key, self.map().iter().find(|(own, _)| own == key).map(|(_, node)| node))
    }

    pub(in crate::up) fn entries(&self) -> impl Iterator<Item = (&'a str, Field<'a>)> {
        self.map().iter().map(|(key, node)| (key.as_str(), self.entry(key, Some(node))))
    }

    pub(in crate::up) fn items(&self) -> Vec<Field<'a>> {
        match self.value {
            Value::List(items) => {
                items.iter().enumerate().map(|(at, item)| self.child(format_args!("[{at}]"), Some(item))).collect()
            }
            Value::Null => Vec::new(),
            _ => self.invalid("must be a list, such as [a, b]").unwrap_or_default(),
        }
    }

    /// Reports each key that is not among the words of `known`.
    pub(in crate::up) fn only(self, known: &str) -> Field<'a> {
        for (key, field) in self.entries().filter(|(key, _)| !known.split_whitespace().any(|known| known == *key)) {
            field.unknown(key, known.split_whitespace());
        }
        self
    }

    pub(in crate::up) fn unknown<'k>(&self, key: &str, known: impl Iterator<Item = &'k str>) {
        match input::closest(key, known) {
            Some(known) => self.error(format_args!("unknown field; did you mean {known}?")),
            None => self.error("unknown field"),
        }
    }

    pub(in crate::up) fn text(&self) -> Option<&'a str> {
        match self.value {
            Value::Text(text) if text.contains('\0') => self.invalid("must not contain a NUL character"),
            Value::Text(text) => Some(text),
            Value::Null | Value::Interpreted(_) => None,
            Value::List(_) => self.invalid("must be a single value, not a list"),
            Value::Map(_) => self.invalid("must be a single value; put it in quotes if it has `{` or `: `"),
        }
    }

    /// `what` completes "is not".
    pub(in crate::up) fn parse<T: FromStr>(&self, what: &str) -> Option<T> {
        let text = self.text()?;
        text.trim().parse().ok().or_else(|| self.invalid(format_args!("{text:?} is not {what}")))
    }

    pub(in crate::up) fn count(&self) -> Option<u32> {
        self.parse("a whole number from 0 up")
    }

    /// A list, or one text with commas.
    pub(in crate::up) fn words(&self) -> Vec<&'a str> {
        let fields = if matches!(self.value, Value::List(_)) { self.items() } else { vec![self.clone()] };
        let words = fields.iter().filter_map(Field::text).flat_map(|text| text.split(',')).map(str::trim);
        words.filter(|word| !word.is_empty()).collect()
    }

    /// Reads a structured annotation. Kubernetes requires text, so text is parsed as JSON or YAML.
    pub(in crate::up) fn embedded<T>(&self, read: impl FnOnce(&Field<'_>) -> Option<T>) -> Option<T> {
        let Value::Text(text) = self.value else { return self.exists().then(|| read(self)).flatten() };
        let mut documents = yaml::parse(text).map_err(|(_, error)| self.error(error)).ok()?;
        documents.iter_mut().for_each(|document| document.visit(&|node| node.line = self.line));
        read(&self.child("", documents.first()))
    }

    /// Converts it to one of the ingress's types.
    pub(in crate::up) fn typed<T: DeserializeOwned>(&self) -> Option<T> {
        let typed = serde_path_to_error::deserialize(json(self.value, ""));
        typed.map_err(|error| self.error(error.to_string().trim_start_matches(".: "))).ok()
    }
}

/// `status` is the only number in the wake rules.
fn json(value: &Value, key: &str) -> serde_json::Value {
    match value {
        Value::Null | Value::Interpreted(_) => serde_json::Value::Null,
        Value::Text(text) => match text.parse::<u16>() {
            Ok(status) if key == "status" => status.into(),
            _ => text.as_str().into(),
        },
        Value::List(items) => items.iter().map(|item| json(&item.value, "")).collect(),
        Value::Map(entries) => entries.iter().map(|(key, node)| (key.clone(), json(&node.value, key))).collect(),
    }
}
