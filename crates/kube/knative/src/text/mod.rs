//! Parses setting values with Go's grammar and error messages, so that we accept exactly what
//! Knative accepts. Our own flags use the more lenient [`model::duration`].

mod boolean;
mod decimal;
mod duration;
mod float;
mod quote;
mod show;

pub use boolean::boolean;
pub(crate) use decimal::{int32, int64};
pub use duration::duration;
pub use float::float;
pub use show::{show_duration, show_float};

/// A parse error, with Go's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Misread {
    /// The text is malformed.
    Syntax(String),
    /// The value does not fit its type.
    Range(String),
}

impl Misread {
    pub fn as_str(&self) -> &str {
        match self {
            Misread::Syntax(text) | Misread::Range(text) => text,
        }
    }

    fn syntax(parser: &str, text: &str) -> Misread {
        Misread::Syntax(format!("strconv.{parser}: parsing {}: invalid syntax", quote::quoted(text)))
    }

    fn range(parser: &str, text: &str) -> Misread {
        Misread::Range(format!("strconv.{parser}: parsing {}: value out of range", quote::quoted(text)))
    }
}
