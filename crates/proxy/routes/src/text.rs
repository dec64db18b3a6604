//! Values as people write them in YAML and JSON.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::fmt::Display;
use std::str::FromStr;

/// A value parsed from a string, or from a whole number or boolean written without quotes.
#[derive(PartialEq)]
pub struct Text<T = String>(pub T);

impl<'de, T: FromStr<Err: Display>> Deserialize<'de> for Text<T> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Text<T>, D::Error> {
        let text = match Value::deserialize(input)? {
            Value::String(text) => text,
            value if value.is_boolean() || value.is_i64() => value.to_string(),
            // As a number, 1.10 has become 1.1.
            _ => return Err(D::Error::custom("expected text; put the value in quotes")),
        };
        text.parse().map(Text).map_err(D::Error::custom)
    }
}

/// A list, or one text whose entries are separated by commas or blanks.
#[derive(Default)]
pub struct List(pub Vec<String>);

impl List {
    pub fn of(text: &str) -> List {
        let entries = text.split(|next: char| next == ',' || next.is_whitespace()).filter(|entry| !entry.is_empty());
        List(entries.map(str::to_owned).collect())
    }
}

impl<'de> Deserialize<'de> for List {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<List, D::Error> {
        let texts: Vec<Text> = match Value::deserialize(input)? {
            Value::Null => Ok(Vec::new()),
            list @ Value::Array(_) => Vec::deserialize(list),
            one => Text::deserialize(one).map(|text| vec![text]),
        }
        .map_err(D::Error::custom)?;
        Ok(List(texts.iter().flat_map(|text| List::of(&text.0).0).collect()))
    }
}

/// A number of bytes. All units are powers of 1,024, as in nginx.
pub struct Size(pub u64);

impl FromStr for Size {
    type Err = String;

    fn from_str(text: &str) -> Result<Size, String> {
        let lower = text.trim().to_ascii_lowercase();
        let (number, unit) = lower.split_at(lower.find(char::is_alphabetic).unwrap_or(lower.len()));
        let unit = unit.strip_suffix('b').unwrap_or(unit);
        let power = ["", "k", "m", "g", "t"].iter().position(|name| *name == unit.strip_suffix('i').unwrap_or(unit));
        let bytes =
            number.trim().parse::<f64>().ok().zip(power).map(|(number, power)| number * (1_u64 << (10 * power)) as f64);
        match bytes.filter(|bytes| *bytes == 0.0 || *bytes >= 1.0) {
            Some(bytes) => Ok(Size(bytes as u64)),
            None => Err(format!("{text:?} is not a size such as 512k, 8m or 1GiB")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_nginx_and_kubernetes_write_them() {
        for (text, bytes) in
            [("0", 0), ("100", 100), ("1k", 1024), ("8M", 8 << 20), ("1.5 MiB", 3 << 19), ("2Gi", 2 << 30)]
        {
            assert_eq!(text.parse::<Size>().unwrap().0, bytes, "{text}");
        }
        for bad in ["", "m", "-1", "1x", "1e3", "0.5", "nan", "1,000"] {
            assert!(bad.parse::<Size>().is_err(), "{bad}");
        }
    }
}
