//! Parses YAML into trees that know their line numbers, within bounds on size and depth.

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;
use std::fmt;
use std::ops::Range;

/// Kubernetes' `managedFields`, the deepest part of a saved Service, needs about half of it.
const DEPTH_MAX: usize = 32;
/// Values in one file, with aliases expanded.
const NODES_MAX: usize = 250_000;
/// Text in one file, with aliases expanded.
const SCALAR_BYTES_MAX: usize = 8 << 20;

/// A value and where it is.
#[derive(Debug)]
pub struct Node {
    /// Counted from 1. In a mapping, the line of its key.
    pub line: u64,
    /// The content.
    pub value: Value,
}

/// Any YAML value.
#[derive(Debug)]
pub enum Value {
    /// `null`, `~` or nothing.
    Null,
    /// Any other scalar, as it was written: `1.10`, `007` and `on` stay what they are.
    Text(String),
    /// Only while parsing: where a number or a boolean is in the source. The parser does not give its text.
    Interpreted(Range<usize>),
    /// A sequence.
    List(Vec<Node>),
    /// A mapping, in the order of the file.
    Map(Vec<(String, Node)>),
}

/// The documents of `text` that are not empty.
///
/// # Errors
/// The line and the problem.
pub fn parse(text: &str) -> Result<Vec<Node>, (u64, String)> {
    let options = serde_saphyr::options! {
        with_snippet: false,
        non_finite_float_policy: serde_saphyr::NonFiniteFloatPolicy::PassThrough,
        budget: serde_saphyr::budget! {
            max_depth: DEPTH_MAX,
            max_nodes: NODES_MAX,
            max_documents: 10_000,
            max_total_scalar_bytes: SCALAR_BYTES_MAX,
            // Hundreds of services may well share one anchor.
            enforce_alias_anchor_ratio: false,
        },
    };
    let mut documents: Vec<Node> = serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| {
        let message = error.render_with_formatter(&serde_saphyr::UserMessageFormatter);
        let line = error.location().map_or(1, |location| location.line().max(1));
        // The parser notices a no-break space, which looks like a plain one, only on a later line.
        let is_pasted = text.lines().take(line as usize).any(|line| line.contains('\u{a0}'));
        let hint = if is_pasted { "; replace the file's no-break spaces (U+00A0) with plain ones" } else { "" };
        (line, format!("invalid YAML: {}{hint}", message.lines().next().unwrap_or_default()))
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
    pub fn visit(&mut self, change: &impl Fn(&mut Node)) {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_syntax_error_names_a_no_break_space_only_if_there_is_one() {
        assert!(parse("a:\u{a0}1\nb: 2\n").unwrap_err().1.contains("U+00A0"));
        assert!(!parse("a 1\nb: 2\n").unwrap_err().1.contains("U+00A0"));
    }
}
