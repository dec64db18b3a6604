//! Finds the pod that a [tag](super::sticky) names.
//!
//! That pod need not be active. It may drain, or another activator may have probed it before this one has.

use super::Revision;
use super::pods::Pod;
use super::sticky::Tag;
use http_proxy::admission::limiter::{Acquisition, Permit};
use model::moment::Moment;
use std::net::IpAddr;
use std::sync::Arc;

impl Revision {
    /// Requests a slot at the pod with this tag. Returns `None` if the revision has no such pod.
    ///
    /// `client` returns whose request it is, if that has to wait in a queue that is fair among clients.
    pub(crate) fn pin(&self, tag: Tag, arrived: Moment, client: impl Fn() -> Option<IpAddr>) -> Option<Acquisition> {
        let ask = |key| self.limiter.ask_pinned(key, arrived, &client);
        if let Some(acquisition) = self.pods.active_with(tag).and_then(ask) {
            return Some(acquisition);
        }
        match &self.readiness {
            Some(readiness) => Some(self.pods.pin_inactive(readiness.pod_with(tag)?, arrived, ask)),
            // A plain upstream's endpoint that is no longer listed may have failed its probes.
            None if self.is_plain() => None,
            // The local platform stops a pod as soon as this activator has no request there.
            None => ask(self.pods.draining_with(tag)?),
        }
    }

    pub(crate) fn has_pod(&self, tag: Tag) -> bool {
        self.pods.active_with(tag).is_some()
            || match &self.readiness {
                Some(readiness) => readiness.pod_with(tag).is_some(),
                None => !self.is_plain() && self.pods.draining_with(tag).is_some(),
            }
    }

    /// Returns the pod that a slot belongs to, or `None` if the request must not go there any more.
    #[inline]
    pub(crate) fn pod_of(&self, permit: &Permit) -> Option<Arc<Pod>> {
        self.pods.get(permit.pod()).or_else(|| self.inactive_pod_of(permit))
    }

    #[cold]
    fn inactive_pod_of(&self, permit: &Permit) -> Option<Arc<Pod>> {
        if !permit.is_pinned() {
            return None;
        }
        // The pod may have become active just now.
        let pod = self.pods.draining(permit.pod()).or_else(|| self.pods.get(permit.pod()))?;
        // Once a pod is no longer listed, its address may be another's.
        self.has_pod(pod.tag()).then_some(pod)
    }
}
