//! The `ScaledService` resource.
//!
//! The CRD is derived from the types in `spec` and `status`. Doc comments of their fields are also the text of
//! `kubectl explain`.

pub mod condition;
pub mod evidence;
pub mod metric;
pub mod needs;
mod pause;
mod port;
pub mod record;
mod schema;
mod settings;
mod signals;
pub mod spec;
pub mod status;
#[cfg(test)]
mod tests;

pub use metric::thousandths;
pub use pause::Pause;
pub use port::{
    followed_port, how_to_choose, how_to_choose_entry, is_encrypted, protocol, protocol_named, scaled_port,
};
pub use settings::Settings;
pub use signals::Signals;

use crate::cache::Entry;
use crate::name::Name;
use condition::Reason;
use spec::ScaledService;

pub type Labels = std::collections::BTreeMap<String, String>;

/// Why a ScaledService cannot be applied. It becomes the `Ready` condition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct Invalid {
    pub reason: Reason,
    pub field: String,
    pub problem: String,
}

impl Invalid {
    pub fn new(reason: Reason, field: impl Into<String>, problem: impl Into<String>) -> Invalid {
        Invalid { reason, field: field.into(), problem: problem.into() }
    }

    /// The first of `all`, with the others in its text.
    pub fn joined(all: &[Invalid]) -> Option<Invalid> {
        let (first, others) = all.split_first()?;
        let others: String = others.iter().map(|other| format!(". Also {}, {other}", other.reason)).collect();
        Some(Invalid { problem: format!("{}{others}", first.problem), ..first.clone() })
    }
}

impl Entry for ScaledService {
    type Object = ScaledService;

    fn new(_: Name, object: ScaledService, _: Option<&ScaledService>) -> ScaledService {
        object
    }
}
