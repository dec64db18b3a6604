//! Which copies exist, and which could not be written.

use crate::context::Context;
use kube_api::name::Name;

pub const PREFIX: &str = "zeroscale-callers-";
/// Takes the place of a namespace for the policy of the shared range. No real one has a dot.
pub const ANY_NAMESPACE: &str = "any.namespace";

pub fn name_for(context: &Context, namespace: &str) -> Name {
    Name::new(context.cluster.namespace.as_str(), format!("{PREFIX}{namespace}"))
}

pub fn exists(context: &Context, namespace: &str) -> bool {
    context.caches.copies.get(&name_for(context, namespace)).is_some()
}

/// Why a policy that the namespace's services need cannot be written.
pub(crate) fn denial(context: &Context, namespace: &str) -> Option<String> {
    let denied = context.findings.denied_copies.lock();
    // While the shared range's policy is missing, each namespace's own opens those ports.
    let of_shared = if exists(context, ANY_NAMESPACE) { denied.get(ANY_NAMESPACE) } else { None };
    denied.get(namespace).or(of_shared).cloned()
}
