//! The parts of snapshots and orders: paths, start failures, routes and a cluster's addresses.

pub use crate::released::model::{Frontend, Frontends, Order, Pod, PodPhase, RevisionView, Snapshot};

use crate::moment::Moment;
use crate::revision::RevisionId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

/// Name of a pod, unique among all that are or were.
pub type PodName = Arc<str>;

/// What the network of a cluster knows of a revision. Where there is none,
/// nothing of it is known or needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The one address of all its pods: that of its private service, with the
    /// port of the revision's protocol.
    pub private_service: Option<SocketAddr>,
    /// IP addresses of the activators in its path, as the ready addresses of
    /// its public Endpoints name them. They may also be those of pods, when
    /// the path is the direct one.
    pub activators: BTreeSet<Arc<str>>,
    /// A pod that passes an activator's probe takes requests even if the
    /// platform does not hold it for ready yet. Not so where its sidecar
    /// cannot know: with an exec readiness probe or a startup probe.
    pub trust_probe: bool,
}

impl Default for Network {
    /// Nothing is known of it, and probes are trusted.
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

/// Why a revision's pods cannot be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// Which kind.
    pub kind: TroubleKind,
    /// One sentence for people: what was tried and what happened.
    pub text: Arc<str>,
    /// Since when.
    pub since: Moment,
}

/// Kinds of failed starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TroubleKind {
    /// The command could not be run, or ended several times in a row.
    StartFailed,
    /// The readiness probe did not pass within the start timeout.
    StartTimeout,
}

/// Which revision a request is for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routes {
    /// By host name, lower case, without port.
    pub hosts: BTreeMap<Arc<str>, RevisionId>,
    /// For every other host; `None` = unknown hosts are refused.
    pub fallback: Option<RevisionId>,
}

/// Pods that are still in somebody's hands: published by whoever sends
/// requests to pods, so that a platform stops a pod only when nobody holds it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holding {
    /// The snapshot that has been taken in.
    pub version: u64,
    /// Terminating pods with requests in progress.
    pub pods: BTreeSet<PodName>,
}

impl Holding {
    /// True when `pod`, terminating since snapshot `version`, may be stopped.
    pub fn has_let_go(&self, pod: &str, version: u64) -> bool {
        self.version >= version && !self.pods.contains(pod)
    }
}

/// An HTTP version in clear text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2 with prior knowledge.
    H2c,
}
