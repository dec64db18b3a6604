//! The name of an object.

use kube::ResourceExt;

/// Namespace and name of an object. A ScaledService's is also its revision's.
pub type Name = model::revision::RevisionId;

pub fn name_of(object: &impl ResourceExt) -> Name {
    Name::new(object.namespace().unwrap_or_default(), object.name_any())
}
