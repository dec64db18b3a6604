//! The value of a setting, and how each kind of value is written.

use crate::{duration, percent};
use std::time::Duration;

/// How a value is written.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Count,
    Number,
    /// A percentage, as `70` or `70%`.
    Percent,
    Duration,
    /// One of these words, in any case.
    Choice(&'static [&'static str]),
    /// A text. `parse` checks it and returns its canonical form, and `what` names it in the help.
    Text {
        what: &'static str,
        parse: fn(&str) -> Result<String, String>,
    },
    /// A list of texts. `split` divides the user's text into items, and `what` names an item in the help.
    List {
        what: &'static str,
        split: fn(&str) -> Vec<String>,
    },
}

/// A value of any [`Kind`].
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A number, the seconds of a duration, or the index of a choice.
    Number(f64),
    Text(String),
    List(Vec<String>),
}

impl Kind {
    /// Whether values of this kind are a [`Value::Number`].
    pub fn is_numeric(self) -> bool {
        !matches!(self, Kind::Text { .. } | Kind::List { .. })
    }

    pub(super) fn parse(self, text: &str) -> Result<Value, String> {
        let number = text.trim().parse::<f64>().ok();
        match self {
            Kind::Count => match number {
                Some(count) if count.fract() == 0.0 => Ok(count.into()),
                _ => Err(format!("`{text}` is not a whole number")),
            },
            Kind::Number => number.map(Value::from).ok_or_else(|| format!("`{text}` is not a number")),
            Kind::Percent => percent::parse(text).map(Value::from),
            Kind::Duration => duration::parse_lenient(text).map(Value::from),
            Kind::Choice(words) => match words.iter().position(|word| word.eq_ignore_ascii_case(text)) {
                Some(index) => Ok(Value::Number(index as f64)),
                None => Err(format!("`{text}` is not one of {}", words.join(", "))),
            },
            Kind::Text { parse, .. } => parse(text).map(Value::Text),
            Kind::List { split, .. } => Ok(Value::List(split(text))),
        }
    }

    pub(super) fn text(self, value: &Value) -> String {
        match (self, value) {
            (_, Value::Text(text)) => text.clone(),
            (_, Value::List(items)) => items.join(" "),
            (Kind::Duration, Value::Number(0.0)) => "0s".to_owned(),
            (Kind::Duration, _) => format!("{:?}", value.duration()),
            (Kind::Choice(words), Value::Number(index)) => words.get(*index as usize).unwrap_or(&"").to_string(),
            (_, Value::Number(number)) => number.to_string(),
        }
    }
}

impl Value {
    /// Returns the number, or zero for a text or a list.
    pub fn number(&self) -> f64 {
        match self {
            Value::Number(number) => *number,
            Value::Text(_) | Value::List(_) => 0.0,
        }
    }

    pub(crate) fn duration(&self) -> Duration {
        Duration::try_from_secs_f64(self.number()).unwrap_or_default()
    }

    /// Returns the duration, or `None` for zero, which turns a timeout off.
    pub(super) fn timeout(&self) -> Option<Duration> {
        Some(self.duration()).filter(|timeout| !timeout.is_zero())
    }

    /// Returns a pod count. The conversion saturates, because earlier releases accepted counts beyond `i32`.
    pub(super) fn pods(&self) -> i32 {
        self.number() as i32
    }

    /// Whether the value is the choice `true`.
    pub(super) fn is_true(&self) -> bool {
        self.number() != 0.0
    }

    /// Returns the text, which is empty for a number or a list.
    pub(super) fn as_text(&self) -> &str {
        if let Value::Text(text) = self { text } else { "" }
    }

    /// Returns the list, which is empty for a number or a text.
    pub(super) fn into_list(self) -> Vec<String> {
        if let Value::List(items) = self { items } else { Vec::new() }
    }
}

macro_rules! number_from {
    ($($source:ty: $convert:expr;)*) => {$(
        impl From<$source> for Value {
            fn from(source: $source) -> Value {
                Value::Number($convert(source))
            }
        }
    )*};
}

number_from! {
    f64: std::convert::identity;
    u32: f64::from;
    i32: f64::from;
    bool: f64::from;
    Duration: |span: Duration| span.as_secs_f64();
    Option<Duration>: |span: Option<Duration>| span.unwrap_or_default().as_secs_f64();
}
