//! What a ScaledService's spec comes to in one pass.

use crate::api::Invalid;
use crate::api::status::{Binding, Route};

pub(super) enum Resolution {
    Valid(Box<Resolved>),
    Invalid(Invalid),
    /// The spec of an object that is being deleted is not resolved.
    Deleting,
}

/// What a spec takes over.
pub(super) struct Resolved {
    pub(super) binding: Binding,
    pub(super) additional_routes: Vec<Route>,
    /// The current replicas of the binding's workload.
    pub(super) replicas: i64,
}

impl Resolution {
    pub(super) fn invalid(&self) -> Option<&Invalid> {
        match self {
            Resolution::Invalid(invalid) => Some(invalid),
            Resolution::Valid(_) | Resolution::Deleting => None,
        }
    }

    /// The replicas of the stored binding's workload, if the spec names the same one.
    pub(super) fn replicas_of(&self, stored: &Binding) -> Option<i64> {
        match self {
            Resolution::Valid(new) if new.binding.target == stored.target => Some(new.replicas),
            _ => None,
        }
    }
}
