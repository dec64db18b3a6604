//! The `ScaledService` resource. Doc comments of its fields are also the text
//! of `kubectl explain`.

mod added;
mod metric;
mod port;
mod settings;
mod signals;
mod spec;
mod status;
mod stored;

pub(crate) use added::{
    AddedSpec, AddedStatus, AppAddress, DozeStatus, Labels, Pause, PodTraits, SidecarFallback, TriedTemplate,
};
pub use metric::*;
pub(crate) use port::{is_encrypted, other_protocol, protocol, protocol_named, scaled_port};
pub(crate) use settings::Settings;
pub(crate) use signals::Signals;
pub use spec::*;
pub use status::*;
pub(crate) use stored::{Stored, StoredSpec, StoredStatus};

/// Why a ScaledService cannot be applied. It becomes the `Ready` condition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub(crate) struct Invalid {
    pub(crate) reason: &'static str,
    pub(crate) field: String,
    pub(crate) problem: String,
}

impl Invalid {
    pub(crate) fn new(reason: &'static str, field: impl Into<String>, problem: impl Into<String>) -> Invalid {
        Invalid { reason, field: field.into(), problem: problem.into() }
    }
}
