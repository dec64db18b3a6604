//! The upstream addresses of a revision.

use std::collections::BTreeSet;
use std::sync::Arc;

/// An upstream address as `host:port`, with an IPv6 host in brackets.
///
/// Pods sort by this text, so `10.0.0.10:8012` precedes `10.0.0.2:8012`. All activators, including Knative's, must
/// agree on the order.
pub type Destination = Arc<str>;

/// The healthy upstreams of a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Backends {
    /// Pods that are addressed directly.
    Pods(BTreeSet<Destination>),
    /// A mesh prevents direct access, so all pods are reached through one address.
    ClusterIp {
        /// The address of the private service.
        address: Destination,
        /// The ready pods behind the address.
        ready: BTreeSet<Destination>,
    },
}

impl Default for Backends {
    /// No healthy upstream.
    fn default() -> Backends {
        Backends::Pods(BTreeSet::new())
    }
}

impl Backends {
    /// Returns the number of pods that take requests.
    pub fn count(&self) -> usize {
        match self {
            Backends::Pods(pods) => pods.len(),
            Backends::ClusterIp { ready, .. } => ready.len(),
        }
    }
}
