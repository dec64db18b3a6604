//! The `ScaledService` resource. Doc comments of its fields are also the text
//! of `kubectl explain`.

mod port;
mod settings;
mod spec;
mod status;

pub(crate) use port::{is_encrypted, protocol, protocol_named, scaled_port};
pub(crate) use settings::Settings;
pub use spec::*;
pub use status::*;

/// Why a ScaledService cannot be applied. It becomes the `Ready` condition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub(crate) struct Invalid {
    pub(crate) reason: &'static str,
    pub(crate) field: &'static str,
    pub(crate) problem: String,
}

impl Invalid {
    pub(crate) fn new(reason: &'static str, field: &'static str, problem: impl Into<String>) -> Invalid {
        Invalid { reason, field, problem: problem.into() }
    }
}
