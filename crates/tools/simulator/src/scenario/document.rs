//! A scenario as a flat map from dotted keys to text.
//!
//! The file, `--set` and `--sweep` all write into it, so they share one set of keys, and an error
//! can name the origin of its value.

use super::keys;
use crate::error::InputError;
use crate::text::quote;
use input::dialect::Dialect;
use input::error::Error;
use input::yaml::{Node, Value};
use model::settings::Platform;
use std::collections::BTreeMap;
use std::fmt::Display;

#[derive(Clone, Debug, Default)]
pub(crate) struct Document {
    file: String,
    entries: BTreeMap<String, Entry>,
    /// It is from a manifest, whose service `--service` names.
    pub(crate) is_chosen_by_service: bool,
    /// Whose defaults apply, if not the simulator's.
    pub(crate) platform: Option<Platform>,
}

#[derive(Clone, Debug)]
struct Entry {
    /// `None` for a section.
    text: Option<String>,
    origin: Origin,
}

/// Where a value was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Flag(&'static str),
    /// `FILE` or `FILE:LINE`.
    File(String),
}

impl Origin {
    fn name(&self) -> &str {
        match self {
            Origin::Flag(flag) => flag,
            Origin::File(place) => place,
        }
    }
}

impl Document {
    pub(crate) fn new(file: &str) -> Document {
        Document { file: file.to_owned(), ..Document::default() }
    }

    pub(crate) fn parse(file: &str, text: &str) -> Result<Document, InputError> {
        Document::of(file, trees(file, text)?)
    }

    pub(crate) fn of(file: &str, roots: Vec<Node>) -> Result<Document, InputError> {
        let mut document = Document::new(file);
        let mut roots = roots.into_iter();
        match (roots.next(), roots.next()) {
            (_, Some(second)) => {
                return Err(format!("{file}:{}: a scenario is a single YAML document", second.line).into());
            }
            (Some(root @ Node { value: Value::Map(_), .. }), _) => document.flatten("", root)?,
            (Some(_), _) => {
                return Err(format!(
                    "{file}: expected a scenario of `key: value` lines; a CSV file goes after --trace"
                )
                .into());
            }
            (None, _) => {}
        }
        Ok(document)
    }

    fn flatten(&mut self, key: &str, node: Node) -> Result<(), InputError> {
        let origin = Origin::File(format!("{}:{}", self.file, node.line));
        let children = match node.value {
            Value::Null | Value::Interpreted(_) => {
                return keys::check(key).map(drop).map_err(|problem| located(&origin, key, problem));
            }
            Value::Text(text) => {
                if let Some(earlier) = self.entries.get(key) {
                    return Err(located(&origin, key, format!("already set at {}", earlier.origin.name())));
                }
                return self.set(key, &text, &origin);
            }
            Value::List(_) if !keys::is_list(key) => {
                let problem = keys::check(key).map_or_else(|problem| problem, |kind| kind.expectation(key));
                return Err(located(&origin, key, problem));
            }
            Value::List(items) => (0..).map(|index: u32| index.to_string()).zip(items).collect(),
            Value::Map(entries) => entries,
        };
        if !key.is_empty() {
            self.insert(key, None, &origin)?;
        }
        for (name, child) in children {
            let name = keys::normalize(&name);
            self.flatten(&if key.is_empty() { name } else { format!("{key}.{name}") }, child)?;
        }
        Ok(())
    }

    /// Sets or replaces a value.
    pub(crate) fn set(&mut self, key: &str, text: &str, origin: &Origin) -> Result<(), InputError> {
        self.insert(&keys::normalize(key), Some(text.trim().to_owned()), origin)
    }

    fn insert(&mut self, key: &str, text: Option<String>, origin: &Origin) -> Result<(), InputError> {
        let kind = keys::check(key).map_err(|problem| located(origin, key, problem))?;
        if kind == keys::Kind::Section && matches!(origin, Origin::Flag(_)) {
            let problem = format!("is a section; set each of its keys, such as {}", keys::example(key));
            return Err(located(origin, key, problem));
        }
        if text.is_some() != (kind == keys::Kind::Value) {
            return Err(located(origin, key, kind.expectation(key)));
        }
        self.entries.insert(key.to_owned(), Entry { text, origin: origin.clone() });
        Ok(())
    }

    /// Removes a key or a section, and returns whether it was present.
    pub(crate) fn remove(&mut self, section: &str) -> bool {
        let before = self.entries.len();
        self.entries.retain(|key, _| key != section && keys::below(key, section).is_none());
        self.entries.len() != before
    }

    pub(crate) fn has(&self, section: &str) -> bool {
        self.entries.contains_key(section) || self.children(section).next().is_some()
    }

    /// The keys below a section, each in full and without the section.
    pub(crate) fn children(&self, section: &str) -> impl Iterator<Item = (&str, &str)> {
        self.entries.keys().filter_map(move |key| Some((key.as_str(), keys::below(key, section)?)))
    }

    /// Every key with its value.
    pub(crate) fn values(&self) -> Vec<(String, String)> {
        self.entries.iter().filter_map(|(key, entry)| Some((key.clone(), entry.text.clone()?))).collect()
    }

    pub(crate) fn origin(&self, key: &str) -> Option<&Origin> {
        self.entries.get(&keys::normalize(key)).map(|entry| &entry.origin)
    }

    /// Whether both have the same values in a key or a section, apart from the key `except`.
    pub(crate) fn agrees_with(&self, other: &Document, section: &str, except: &str) -> bool {
        let mut keys = self.children(section).map(|(key, _)| key).chain([section]).filter(|key| *key != except);
        keys.all(|key| {
            self.entries.get(key).map(|entry| &entry.text) == other.entries.get(key).map(|entry| &entry.text)
        })
    }

    pub(crate) fn get<T>(&self, key: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>, InputError> {
        debug_assert_eq!(keys::check(key), Ok(keys::Kind::Value), "{key}");
        let text = self.entries.get(key).and_then(|entry| entry.text.as_deref());
        text.map(parse).transpose().map_err(|problem| self.error(key, problem))
    }

    pub(crate) fn or<T>(
        &self,
        key: &str,
        default: T,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<T, InputError> {
        Ok(self.get(key, parse)?.unwrap_or(default))
    }

    pub(crate) fn require<T>(&self, key: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, InputError> {
        self.get(key, parse)?.ok_or_else(|| self.error(key, "missing"))
    }

    /// A message that names the key and where it, or else its section, was set.
    pub(crate) fn error(&self, key: &str, problem: impl Display) -> InputError {
        let section = key.rsplit_once('.').and_then(|(section, _)| self.entries.get(section));
        let file = Origin::File(self.file.clone());
        located(self.entries.get(key).or(section).map_or(&file, |entry| &entry.origin), key, problem)
    }
}

/// The YAML documents of a file.
pub(crate) fn trees(file: &str, text: &str) -> Result<Vec<Node>, String> {
    Ok(Dialect::Bounded.trees(text).map_err(|error| Error { file: file.to_owned(), ..error })?)
}

fn located(origin: &Origin, key: &str, problem: impl Display) -> InputError {
    let field = if key.len() > 80 || key.contains(' ') { quote(key) } else { key.to_owned() };
    let message = Error { file: origin.name().to_owned(), line: None, field, problem: problem.to_string() }.into();
    match origin {
        Origin::Flag(_) => InputError::Flag(message),
        Origin::File(_) => InputError::File(message),
    }
}
