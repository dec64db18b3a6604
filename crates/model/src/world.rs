//! The parts of snapshots and orders: paths, start failures, routes and a cluster's addresses.

use crate::moment::Moment;
use crate::revision::RevisionId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

/// A pod's name, which is never reused.
pub type PodName = Arc<str>;

/// A revision's cluster networking. Platforms without a cluster use the default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The address of the private Service, with the port of the revision's protocol.
    pub private_service: Option<SocketAddr>,
    /// The ready addresses of the public Endpoints: activators, or pods on the direct path.
    pub activators: BTreeSet<Arc<str>>,
    /// Whether a pod that passes an activator's probe takes requests before the platform marks it
    /// ready. False with an exec readiness probe or a startup probe, which the sidecar cannot see.
    pub trust_probe: bool,
}

impl Default for Network {
    fn default() -> Network {
        Network { private_service: None, activators: BTreeSet::new(), trust_probe: true }
    }
}

/// How requests reach a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Path {
    /// Through the activator (Knative's mode `Proxy`).
    Activator,
    /// Straight to the pods (Knative's mode `Serve`).
    Direct,
}

/// A start failure: why a revision's pods cannot be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartFailure {
    pub kind: StartFailureKind,
    /// One sentence for users: what was tried and what happened.
    pub text: Arc<str>,
    /// When the failure began.
    pub since: Moment,
}

impl StartFailure {
    /// Creates a failure that began `now`, or when `previous` began if both are of the same kind.
    #[doc(hidden)]
    pub fn after(
        previous: Option<&StartFailure>,
        kind: StartFailureKind,
        text: impl Into<Arc<str>>,
        now: Moment,
    ) -> StartFailure {
        let since = match previous {
            Some(previous) if previous.kind == kind => previous.since,
            _ => now,
        };
        StartFailure { kind, text: text.into(), since }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartFailureKind {
    /// The command could not be run, or exited several times in a row.
    StartFailed,
    /// The readiness probe did not pass within the start timeout.
    StartTimeout,
}

/// Which revision a request is for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routes {
    /// The revision for each host name. The names are in lower case and have no port.
    pub hosts: BTreeMap<Arc<str>, RevisionId>,
    /// The revision for every other host; `None` rejects unknown hosts.
    pub fallback: Option<RevisionId>,
}

/// The pods that a proxy still uses. A platform stops a pod only after the proxy has released it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holding {
    /// The version of the last snapshot that the proxy applied.
    pub version: u64,
    /// Terminating pods with requests in progress.
    pub pods: BTreeSet<PodName>,
}

impl Holding {
    /// Returns whether `pod`, which has been terminating since snapshot `version`, may be stopped.
    pub fn has_let_go(&self, pod: &str, version: u64) -> bool {
        self.version >= version && !self.pods.contains(pod)
    }
}

/// An HTTP version in clear text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Http1,
    /// HTTP/2 with prior knowledge.
    H2c,
}
