//! Reads YAML files into trees that know their line numbers, within bounds on size and depth.

mod field;

pub(super) use field::Field;

use crate::daily::printable;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;
use std::cell::RefCell;
use std::fmt::{self, Display};
use std::io::{self, Read};
use std::ops::Range;
use std::path::Path;

const BYTES_MAX: u64 = 4 << 20;
/// Kubernetes' `managedFields`, the deepest part of a saved Service, needs about half of it.
const DEPTH_MAX: usize = 32;
/// Values in one file, with aliases expanded.
const NODES_MAX: usize = 250_000;
const ERRORS_MAX: usize = 20;
/// Characters of one error, which may quote a value.
const ERROR_LENGTH_MAX: usize = 600;

/// The errors found so far, each as `FILE:LINE: FIELD: PROBLEM`.
#[derive(Default)]
pub(super) struct Errors(RefCell<Vec<String>>);

impl Errors {
    pub(super) fn add(&self, error: impl Display) {
        let mut all = self.0.borrow_mut();
        let error = printable(&error.to_string().chars().take(ERROR_LENGTH_MAX).collect::<String>());
        if all.len() < ERRORS_MAX && !all.contains(&error) {
            all.push(error);
        }
    }

    pub(super) fn or<T>(self, value: T) -> Result<T, Vec<String>> {
        let all = self.0.into_inner();
        if all.is_empty() { Ok(value) } else { Err(all) }
    }
}

pub(super) struct Node {
    line: u64,
    value: Value,
}

enum Value {
    Null,
    /// Any scalar, as it was written: `1.10`, `007` and `on` stay what they are.
    Text(String),
    /// Only while parsing: where a number or a boolean is in the source. The parser does not give its text.
    Interpreted(Range<usize>),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

/// Reads a file of at most 4 MiB.
pub(super) fn bytes(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a FIFO would block.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > BYTES_MAX { Err(io::Error::other("it is larger than 4 MiB")) } else { Ok(bytes) }
}

/// The documents of a file that are not empty.
pub(super) fn read(path: &Path) -> Result<Vec<Node>, String> {
    let text = bytes(path).map_err(|error| error.to_string()).and_then(decode);
    let text = text.map_err(|error| format!("{}: {error}", path.display()))?;
    parse(&text).map_err(|(line, error)| format!("{}:{line}: {error}", path.display()))
}

/// UTF-8, or the UTF-16 that PowerShell's `>` writes.
fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let wide = |unit: fn([u8; 2]) -> u16| {
        String::from_utf16(&Vec::from_iter(bytes.as_chunks().0.iter().copied().map(unit))).ok()
    };
    let text = match bytes[..] {
        [0xff, 0xfe, ..] => wide(u16::from_le_bytes),
        [0xfe, 0xff, ..] => wide(u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    // Concatenated files have a byte order mark at the start of each.
    let text = format!("\n{}", text.ok_or("it is not UTF-8 text")?).replace("\n\u{feff}", "\n").split_off(1);
    if text.trim().is_empty() { Err("it is empty".into()) } else { Ok(text) }
}

/// The error has a line number.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, (u64, String)> {
    let options = serde_saphyr::options! {
        with_snippet: false,
        non_finite_float_policy: serde_saphyr::NonFiniteFloatPolicy::PassThrough,
        budget: serde_saphyr::budget! {
            max_depth: DEPTH_MAX,
            max_nodes: NODES_MAX,
            max_documents: 10_000,
            max_total_scalar_bytes: 2 * BYTES_MAX as usize,
            // Hundreds of services may well share one anchor.
            enforce_alias_anchor_ratio: false,
        },
    };
    let mut documents: Vec<Node> = serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| {
        let message = error.render_with_formatter(&serde_saphyr::UserMessageFormatter);
        let line = error.location().map_or(1, |location| location.line().max(1));
        (line, format!("invalid YAML: {}", message.lines().next().unwrap_or_default()))
    })?;
    for document in &mut documents {
        document.visit(&|node| {
            if let Value::Interpreted(range) = &node.value {
                node.value = Value::Text(text.get(range.clone()).unwrap_or_default().trim_matches(['"', '\'']).into());
            }
        });
    }
    Ok(documents)
}

impl Node {
    /// Applies `change` to it and to everything in it.
    fn visit(&mut self, change: &impl Fn(&mut Node)) {
        change(self);
        match &mut self.value {
            Value::List(items) => items.iter_mut().for_each(|item| item.visit(change)),
            Value::Map(entries) => entries.iter_mut().for_each(|(_, entry)| entry.visit(change)),
            _ => {}
        }
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Node, D::Error> {
        let Spanned { mut value, defined, .. } = Spanned::deserialize(input)?;
        if let Value::Interpreted(range) = &mut value {
            let span = defined.span();
            let [start, length] = [span.byte_offset(), span.byte_len()].map(|bytes| bytes.unwrap_or(0) as usize);
            *range = start..start + length;
        }
        Ok(Node { line: defined.line(), value })
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Value, D::Error> {
        input.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Value, E> {
        Ok(Value::Interpreted(0..0))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Value, E> {
        Ok(Value::Interpreted(0..0))
    }

    fn visit_u64<E>(self, _: u64) -> Result<Value, E> {
        Ok(Value::Interpreted(0..0))
    }

    fn visit_f64<E>(self, _: f64) -> Result<Value, E> {
        Ok(Value::Interpreted(0..0))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>().map(Value::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        // The key's line, because a nested value starts on the next one.
        let entry = |(key, node): (Spanned<String>, Node)| (key.value, Node { line: key.defined.line(), ..node });
        std::iter::from_fn(|| entries.next_entry().map(|next| next.map(entry)).transpose())
            .collect::<Result<_, _>>()
            .map(Value::Map)
    }
}
