//! A scenario as a flat map from dotted keys to text.
//!
//! The file, `--set` and `--sweep` all write into it, so they share one set of keys, and an error
//! can name the origin of its value.

use super::keys;
use crate::text::{printable, quote};
use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;
use std::collections::BTreeMap;
use std::fmt::{self, Display};

#[derive(Clone, Debug, Default)]
pub(crate) struct Document {
    file: String,
    entries: BTreeMap<String, Entry>,
}

#[derive(Clone, Debug)]
struct Entry {
    /// `None` for a section.
    text: Option<String>,
    /// `FILE:LINE`, or a flag.
    origin: String,
}

impl Document {
    pub(crate) fn parse(file: &str, yaml: &str) -> Result<Document, String> {
        let options = serde_saphyr::options! { strict_booleans: true, with_snippet: false };
        let root = serde_saphyr::from_str_with_options(yaml, options).map_err(|error| format!("{file}: {error}"))?;
        let mut document = Document { file: file.to_owned(), entries: BTreeMap::new() };
        match root {
            Node::Map(_) | Node::Null => document.flatten("", root, 1)?,
            _ => {
                return Err(format!(
                    "{file}: expected a scenario of `key: value` lines; a CSV file goes after --trace"
                ));
            }
        }
        Ok(document)
    }

    fn flatten(&mut self, key: &str, node: Node, line: u64) -> Result<(), String> {
        let origin = format!("{}:{line}", self.file);
        let children = match node {
            Node::Null if key.is_empty() => return Ok(()),
            Node::Null => return keys::check(key).map(drop).map_err(|problem| located(&origin, key, problem)),
            Node::Scalar(text) => {
                if let Some(earlier) = self.entries.get(key) {
                    return Err(located(&origin, key, format!("already set at {}", earlier.origin)));
                }
                return self.set(key, &text, &origin);
            }
            Node::List(_) if !keys::is_list(key) => {
                let problem = keys::check(key).map_or_else(|problem| problem, |kind| kind.expectation(key));
                return Err(located(&origin, key, problem));
            }
            Node::Map(children) | Node::List(children) => children,
        };
        if !key.is_empty() {
            self.insert(key, None, &origin)?;
        }
        for (name, line, child) in children {
            let name = keys::normalize(&name);
            self.flatten(&if key.is_empty() { name } else { format!("{key}.{name}") }, child, line)?;
        }
        Ok(())
    }

    /// Sets or replaces a value.
    pub(crate) fn set(&mut self, key: &str, text: &str, origin: &str) -> Result<(), String> {
        self.insert(&keys::normalize(key), Some(text.trim().to_owned()), origin)
    }

    fn insert(&mut self, key: &str, text: Option<String>, origin: &str) -> Result<(), String> {
        let kind = keys::check(key).map_err(|problem| located(origin, key, problem))?;
        if text.is_some() != (kind == keys::Kind::Value) {
            return Err(located(origin, key, kind.expectation(key)));
        }
        self.entries.insert(key.to_owned(), Entry { text, origin: origin.to_owned() });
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

    pub(crate) fn origin(&self, key: &str) -> Option<&str> {
        self.entries.get(&keys::normalize(key)).map(|entry| entry.origin.as_str())
    }

    /// Whether both have the same values in a key or a section.
    pub(crate) fn agrees_with(&self, other: &Document, section: &str) -> bool {
        let mut keys = self.children(section).map(|(key, _)| key).chain([section]);
        keys.all(|key| {
            self.entries.get(key).map(|entry| &entry.text) == other.entries.get(key).map(|entry| &entry.text)
        })
    }

    pub(crate) fn get<T>(&self, key: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>, String> {
        debug_assert_eq!(keys::check(key), Ok(keys::Kind::Value), "{key}");
        let text = self.entries.get(key).and_then(|entry| entry.text.as_deref());
        text.map(parse).transpose().map_err(|problem| self.error(key, problem))
    }

    pub(crate) fn or<T>(&self, key: &str, default: T, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, String> {
        Ok(self.get(key, parse)?.unwrap_or(default))
    }

    pub(crate) fn require<T>(&self, key: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, String> {
        self.get(key, parse)?.ok_or_else(|| self.error(key, "missing"))
    }

    /// A message that names the key and where it, or else its section, was set.
    pub(crate) fn error(&self, key: &str, problem: impl Display) -> String {
        let section = key.rsplit_once('.').and_then(|(section, _)| self.entries.get(section));
        located(self.entries.get(key).or(section).map_or(&self.file, |entry| &entry.origin), key, problem)
    }
}

fn located(origin: &str, key: &str, problem: impl Display) -> String {
    let key = if key.len() > 80 || key.contains(' ') { quote(key) } else { printable(key) };
    if origin.is_empty() { format!("{key}: {problem}") } else { format!("{origin}: {key}: {problem}") }
}

/// Any YAML value. Children have a name or an index, and a line.
enum Node {
    Null,
    Scalar(String),
    List(Vec<(String, u64, Node)>),
    Map(Vec<(String, u64, Node)>),
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Node, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

macro_rules! visit_scalars {
    ($($method:ident: $kind:ty),*) => {
        $(fn $method<E: de::Error>(self, value: $kind) -> Result<Node, E> {
            Ok(Node::Scalar(value.to_string()))
        })*
    };
}

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value, a list or a mapping")
    }

    visit_scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str);

    fn visit_unit<E: de::Error>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_none<E: de::Error>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element::<Spanned<Node>>()? {
            items.push((items.len().to_string(), item.referenced.line(), item.value));
        }
        Ok(Node::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut entries = Vec::new();
        while let Some((key, value)) = map.next_entry::<Spanned<Node>, Node>()? {
            let Node::Scalar(name) = key.value else { return Err(de::Error::custom("a key must be text")) };
            entries.push((name, key.referenced.line(), value));
        }
        Ok(Node::Map(entries))
    }
}
