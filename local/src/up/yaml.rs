//! Reads YAML files into trees that know their line numbers, within bounds on size and depth.

mod field;

pub(super) use field::Field;

use crate::daily::printable;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;
use std::cell::RefCell;
use std::fmt::{self, Display};
use std::io::{self, Read};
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
    let documents: Vec<Spanned<Parsed>> =
        serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| {
            let message = error.render_with_formatter(&serde_saphyr::UserMessageFormatter);
            let line = error.location().map_or(1, |location| location.line().max(1));
            (line, format!("invalid YAML: {}", message.lines().next().unwrap_or_default()))
        })?;
    Ok(documents.into_iter().map(|document| node(document, text)).collect())
}

/// What the parser yields. It interprets numbers and booleans, so their text is taken from the source.
enum Parsed {
    Null,
    Interpreted,
    Text(String),
    List(Vec<Spanned<Parsed>>),
    Map(Vec<(Spanned<String>, Spanned<Parsed>)>),
}

fn node(parsed: Spanned<Parsed>, source: &str) -> Node {
    let value = match parsed.value {
        Parsed::Null => Value::Null,
        Parsed::Text(text) => Value::Text(text),
        Parsed::Interpreted => {
            let span = parsed.defined.span();
            let [start, length] = [span.byte_offset(), span.byte_len()].map(|bytes| bytes.unwrap_or(0) as usize);
            Value::Text(source.get(start..start + length).unwrap_or_default().trim_matches(['"', '\'']).to_owned())
        }
        Parsed::List(items) => Value::List(items.into_iter().map(|item| node(item, source)).collect()),
        Parsed::Map(entries) => {
            let entry = |(key, value): (Spanned<String>, _)| {
                (key.value, Node { line: key.defined.line(), ..node(value, source) })
            };
            Value::Map(entries.into_iter().map(entry).collect())
        }
    };
    Node { line: parsed.defined.line(), value }
}

impl<'de> Deserialize<'de> for Parsed {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Parsed, D::Error> {
        input.deserialize_any(Parsed::Null)
    }
}

impl<'de> Visitor<'de> for Parsed {
    type Value = Parsed;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    fn visit_unit<E>(self) -> Result<Parsed, E> {
        Ok(Parsed::Null)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Parsed, E> {
        Ok(Parsed::Interpreted)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Parsed, E> {
        Ok(Parsed::Interpreted)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Parsed, E> {
        Ok(Parsed::Interpreted)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Parsed, E> {
        Ok(Parsed::Interpreted)
    }

    fn visit_str<E>(self, text: &str) -> Result<Parsed, E> {
        Ok(Parsed::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Parsed, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>().map(Parsed::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Parsed, A::Error> {
        std::iter::from_fn(|| entries.next_entry().transpose()).collect::<Result<_, _>>().map(Parsed::Map)
    }
}
