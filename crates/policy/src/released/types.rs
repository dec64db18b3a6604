//! The released counterparts of the types in `model::service`. The types here can never gain a field or a variant.

use model::moment::Moment;
use model::revision::{Bounds, RevisionId, ScaleSpec, Timeouts, WindowSpec};
use model::world::{Network, Path, PodName, Protocol, Routes, StartFailure};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

/// A revision's limits and scaling settings.
#[derive(Clone, Debug, PartialEq)]
pub struct RevisionSpec {
    /// Name of the service that owns the revision.
    pub service: Arc<str>,
    /// Name of the configuration that created the revision.
    pub configuration: Arc<str>,
    /// The most requests at one pod at a time (`containerConcurrency`); 0 = no limit.
    pub container_concurrency: u32,
    /// The app's limits for one request.
    pub timeouts: Timeouts,
    /// How the desired pod count is computed.
    pub scale: ScaleSpec,
    /// Windows over which load is averaged.
    pub windows: WindowSpec,
    /// Scale bounds and scale-to-zero settings.
    pub bounds: Bounds,
}

/// A platform's state at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    /// A counter that grows by one with each snapshot that a platform publishes.
    pub version: u64,
    pub revisions: BTreeMap<RevisionId, Arc<RevisionView>>,
    /// Which revision a request is for.
    pub routes: Routes,
}

/// One revision as the platform sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct RevisionView {
    /// Limits and scaling.
    pub spec: Arc<RevisionSpec>,
    /// Existing pods, in creation order.
    pub pods: Vec<Pod>,
    /// How requests reach the revision now.
    pub path: Path,
    /// When `path` last changed.
    pub path_since: Moment,
    /// The start failure, while pods cannot be started.
    pub trouble: Option<StartFailure>,
    /// Desired pods that were not created because the pod limit is reached (`--max-pods`).
    pub without_room: u32,
    /// The revision's cluster networking.
    pub network: Network,
}

impl RevisionView {
    /// Pods that take new requests.
    pub fn ready_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| pod.phase == PodPhase::Ready)
    }
}

/// One running instance of a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// The pod's unique name.
    pub name: PodName,
    /// The sidecar's address.
    pub address: SocketAddr,
    pub phase: PodPhase,
    /// When the pod entered `phase`.
    pub since: Moment,
    /// How long the app took from exec to its first passed readiness probe.
    pub start_took: Option<std::time::Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodPhase {
    /// The readiness probe has not passed yet, or is failing.
    Starting,
    /// The pod takes new requests.
    Ready,
    /// The pod gets no new requests, and exits after its last request completes.
    Terminating,
}

/// The autoscaler's desired state for one revision. It is idempotent, and later snapshots show its
/// effect.
#[derive(Clone, Debug, PartialEq)]
pub struct Order {
    pub revision: RevisionId,
    /// The desired pod count.
    pub wanted: u32,
    pub path: Path,
    /// A short reason for the platform's log.
    pub reason: &'static str,
    /// Pods to remove first when there are too many; unknown names are ignored.
    pub go_first: Vec<PodName>,
}

/// A revision's own activator port. A platform publishes it before the snapshot that contains the
/// revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frontend {
    /// Distinguishes a recreated revision from a deleted one of the same name.
    pub uid: Arc<str>,
    /// The activator port, on which every request is for this revision.
    pub port: u16,
    /// How long a request may wait for a pod.
    pub wait_limit: std::time::Duration,
    /// The protocol that the app is declared to speak, if any.
    pub protocol: Option<Protocol>,
    /// Pods whose address is the app's own, because they have no sidecar.
    pub without_sidecar: BTreeSet<PodName>,
}

/// The frontends of all revisions that have one.
pub type Frontends = BTreeMap<RevisionId, Arc<Frontend>>;
