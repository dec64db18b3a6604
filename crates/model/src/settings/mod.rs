//! A service's settings, defined once.
//!
//! `table` has a row for each setting. A front end walks [`ALL`], collects the values that it finds
//! under its own spelling into a [`Given`], and reports each [`Problem`] at its own location.

mod resolve;
mod table;
#[cfg(test)]
mod tests;

pub use resolve::{Given, Problem, change, idle_time, sleep_after};
pub use table::*;

use crate::duration;
use crate::service::ServiceSpec;
use std::ops::RangeInclusive;
use std::time::Duration;

/// One row of the table. A spelling is empty where the setting does not exist.
#[derive(Debug)]
pub struct Setting {
    /// The flag of `run` and `up` without its dashes, and the key of `simulate` and `explain`.
    pub name: &'static str,
    pub help: &'static str,
    pub kind: Kind,
    /// In seconds for a duration.
    pub range: RangeInclusive<f64>,
    default: Fallback,
    /// Defaults that differ by platform.
    except: &'static [(Platform, &'static str)],
    /// Where the flag is listed in `--help`; empty if there is no flag.
    pub heading: &'static str,
    /// The key in a snapshot file's revision.
    pub file: &'static str,
    /// The field below a ScaledService's `spec`.
    pub resource: &'static str,
    /// The annotation of a Knative Service. `up` reads those of `zeroscale.dev` from here.
    pub annotation: &'static str,
    /// The key in Knative's `config-autoscaler`.
    pub config: &'static str,
    /// Whether scaling decisions depend on it, so that `simulate` and `explain` take it.
    pub decides: bool,
    get: fn(&ServiceSpec) -> Value,
    /// May read the settings above it in the table.
    set: fn(&mut ServiceSpec, Value),
}

impl PartialEq for Setting {
    fn eq(&self, other: &Setting) -> bool {
        self.name == other.name
    }
}

/// How a value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Count,
    Number,
    /// `70` or `70%`.
    Percent,
    Duration,
    /// One of these words, in any case.
    Choice(&'static [&'static str]),
}

#[derive(Debug)]
enum Fallback {
    Text(&'static str),
    /// Follows from the settings above it in the table, as the text describes.
    Derived(&'static str, fn(&ServiceSpec) -> Value),
}

/// Selects the defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    /// `run` and `up`.
    Local,
    File,
    Kubernetes,
    Simulator,
}

/// A value of any [`Kind`]: a number, the seconds of a duration, or the index of a choice.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Value(pub f64);

impl Value {
    pub fn duration(self) -> Duration {
        Duration::try_from_secs_f64(self.0).unwrap_or_default()
    }

    /// `None` for zero, which turns a timeout off.
    fn timeout(self) -> Option<Duration> {
        Some(self.duration()).filter(|timeout| !timeout.is_zero())
    }

    /// Saturates, since released files could hold larger counts.
    fn pods(self) -> i32 {
        self.0 as i32
    }
}

macro_rules! value_from {
    ($($source:ty: $convert:expr;)*) => {$(
        impl From<$source> for Value {
            fn from(source: $source) -> Value {
                Value($convert(source))
            }
        }
    )*};
}

value_from! {
    f64: std::convert::identity;
    u32: f64::from;
    i32: f64::from;
    bool: f64::from;
    Duration: |span: Duration| span.as_secs_f64();
    Option<Duration>: |span: Option<Duration>| span.unwrap_or_default().as_secs_f64();
}

impl Setting {
    /// Reads a value. Its range is checked when it is resolved.
    ///
    /// # Errors
    /// A message that quotes the text.
    pub fn parse(&self, text: &str) -> Result<Value, String> {
        let number = text.trim().parse::<f64>().ok();
        match self.kind {
            Kind::Count => {
                number.filter(|it| it.fract() == 0.0).ok_or_else(|| format!("`{text}` is not a whole number"))
            }
            Kind::Number => number.ok_or_else(|| format!("`{text}` is not a number")),
            Kind::Percent => crate::percent::parse(text),
            Kind::Duration => duration::parse_lenient(text).map(|span| span.as_secs_f64()),
            Kind::Choice(words) => {
                let found = (0u8..).zip(words).find(|(_, word)| word.eq_ignore_ascii_case(text));
                found
                    .map(|(index, _)| index.into())
                    .ok_or_else(|| format!("`{text}` is not one of {}", words.join(", ")))
            }
        }
        .map(Value)
    }

    pub fn text(&self, value: Value) -> String {
        match self.kind {
            Kind::Duration if value.0 == 0.0 => "0s".to_owned(),
            Kind::Duration => format!("{:?}", value.duration()),
            Kind::Choice(words) => words.get(value.0 as usize).copied().unwrap_or_default().to_owned(),
            Kind::Count | Kind::Number | Kind::Percent => value.0.to_string(),
        }
    }

    /// The accepted values, in words.
    pub fn range_text(&self) -> String {
        let least = *self.range.start();
        let most = *self.range.end();
        match self.kind {
            Kind::Choice(words) => words.join(" or "),
            Kind::Duration if most < table::UNBOUNDED && most % 3600.0 == 0.0 => {
                format!("between {} and {}h", self.text(Value(least)), most / 3600.0)
            }
            _ if most < table::UNBOUNDED => {
                format!("between {} and {}", self.text(Value(least)), self.text(Value(most)))
            }
            _ if least.fract() > 0.0 && least.fract() < 1e-6 => {
                format!("more than {}", self.text(Value(least.trunc())))
            }
            _ => format!("{} or more", self.text(Value(least))),
        }
    }

    pub fn of(&self, spec: &ServiceSpec) -> Value {
        (self.get)(spec)
    }

    /// Sets a value that is within the range.
    pub fn apply(&self, spec: &mut ServiceSpec, value: Value) {
        (self.set)(spec, value);
    }

    /// The default as it is written, or a description of how it is derived.
    pub fn default_text(&self, platform: Platform) -> &'static str {
        let (Fallback::Text(usual) | Fallback::Derived(usual, _)) = self.default;
        self.except.iter().find(|(only, _)| *only == platform).map_or(usual, |(_, text)| text)
    }

    /// `None` if it is derived from other settings.
    pub fn fixed_default(&self, platform: Platform) -> Option<Value> {
        let is_exception = self.except.iter().any(|(only, _)| *only == platform);
        let is_fixed = is_exception || matches!(self.default, Fallback::Text(_));
        if is_fixed { self.parse(self.default_text(platform)).ok() } else { None }
    }
}
