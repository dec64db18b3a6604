//! YAML as trees that know their line numbers.

use crate::dialect::Dialect;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;
use std::fmt;
use std::ops::Range;

/// A value and where it is.
#[derive(Debug)]
pub struct Node {
    /// Counted from 1. In a mapping, the line of its key.
    pub line: u64,
    pub value: Value,
}

#[derive(Debug)]
pub enum Value {
    /// `null`, `~` or nothing.
    Null,
    /// Any other scalar, as it was written: `1.10`, `007` and `on` stay what they are.
    Text(String),
    /// Only while parsing: where a number or a boolean is in the source. The parser does not give its text.
    Interpreted(Range<usize>),
    List(Vec<Node>),
    /// A mapping, in the order of the file.
    Map(Vec<(String, Node)>),
}

/// The documents of `text` that are not empty.
///
/// # Errors
/// The line and the problem.
pub fn parse(text: &str) -> Result<Vec<Node>, (u64, String)> {
    Dialect::Bounded.trees(text).map_err(|error| (error.line.unwrap_or(1), error.problem))
}

impl Node {
    /// Replaces each [`Value::Interpreted`] with its text in `source`.
    pub(crate) fn restore_scalars(&mut self, source: &str) {
        self.visit(&|node| {
            if let Value::Interpreted(range) = &node.value {
                let text = source.get(range.clone()).unwrap_or_default();
                node.value = Value::Text(text.trim_matches(['"', '\'']).into());
            }
        });
    }

    /// Applies `change` to it and to everything in it.
    pub(crate) fn visit(&mut self, change: &impl Fn(&mut Node)) {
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

    fn visit_i128<E>(self, _: i128) -> Result<Value, E> {
        Ok(Value::Interpreted(0..0))
    }

    fn visit_u128<E>(self, _: u128) -> Result<Value, E> {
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
