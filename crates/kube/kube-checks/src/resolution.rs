//! What a ScaledService's spec comes to in one pass.

use kube_api::resource::Invalid;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::TargetRef;
use kube_api::resource::status::{Binding, Route};

pub enum Resolution {
    Valid(Box<Resolved>),
    Refused(Refused),
    /// The spec of an object that is being deleted is not resolved.
    Deleting,
}

/// What a spec takes over.
pub struct Resolved {
    pub binding: Binding,
    pub additional_routes: Vec<Route>,
    /// The current replicas of the binding's workload.
    pub replicas: i64,
}

pub struct Refused {
    /// Not empty.
    pub causes: Vec<Invalid>,
    /// `None` if the workload is among the causes.
    pub scale: Option<Scale>,
}

/// The workload that a spec names, as its scale subresource shows it.
pub struct Scale {
    pub target: TargetRef,
    /// The name of its kind in API paths.
    pub resource: String,
    pub replicas: i64,
    pub selector: String,
}

impl Resolution {
    /// Empty unless the spec is refused.
    pub fn refusals(&self) -> &[Invalid] {
        match self {
            Resolution::Refused(refused) => &refused.causes,
            Resolution::Valid(_) | Resolution::Deleting => &[],
        }
    }

    pub fn is_refused_for(&self, reason: &Reason) -> bool {
        self.refusals().iter().any(|invalid| invalid.reason == *reason)
    }

    /// The workload of a refused spec.
    pub fn refused_scale(&self) -> Option<&Scale> {
        match self {
            Resolution::Refused(refused) => refused.scale.as_ref(),
            Resolution::Valid(_) | Resolution::Deleting => None,
        }
    }

    /// The replicas of the stored binding's workload, if the spec names the same one.
    pub fn replicas_of(&self, stored: &Binding) -> Option<i64> {
        match self {
            Resolution::Valid(new) if new.binding.target == stored.target => Some(new.replicas),
            _ => self.refused_scale().filter(|scale| scale.target == stored.target).map(|scale| scale.replicas),
        }
    }
}
