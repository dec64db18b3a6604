//! The released counterparts of `model::service`, which can never gain a field or a variant.

use crate::moment::Moment;
use crate::revision::{Bounds, RevisionId, ScaleSpec, Timeouts, WindowSpec};
use crate::world::{Network, Path, PodName, Protocol, Routes, Trouble};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

/// Everything the components need to know of a revision.
#[derive(Clone, Debug, PartialEq)]
pub struct RevisionSpec {
    /// Name of the service that owns the revision.
    pub service: Arc<str>,
    /// Name of the configuration that made it.
    pub configuration: Arc<str>,
    /// Requests at one pod at a time (`containerConcurrency`); 0 = no limit.
    pub container_concurrency: u32,
    /// The app's limits for one request.
    pub timeouts: Timeouts,
    /// How the wished number of pods is computed.
    pub scale: ScaleSpec,
    /// Windows over which load is averaged.
    pub windows: WindowSpec,
    /// Bounds and rules of the way to zero.
    pub bounds: Bounds,
}

/// What a platform knows, at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    /// Grows by one with each snapshot that a platform publishes.
    pub version: u64,
    /// All revisions.
    pub revisions: BTreeMap<RevisionId, Arc<RevisionView>>,
    /// Which revision a request is for.
    pub routes: Routes,
}

/// One revision as the platform sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct RevisionView {
    /// Limits and scaling.
    pub spec: Arc<RevisionSpec>,
    /// Pods that exist, in the order in which they were made.
    pub pods: Vec<Pod>,
    /// How requests reach it now.
    pub path: Path,
    /// Since when `path` has that value.
    pub path_since: Moment,
    /// Set while its pods cannot be started.
    pub trouble: Option<Trouble>,
    /// Pods that are wanted and not made, because all the room is taken
    /// (`--max-pods`).
    pub without_room: u32,
    /// Its place in the network of a cluster.
    pub network: Network,
}

impl RevisionView {
    /// Pods that take new requests.
    pub fn ready_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| pod.phase == PodPhase::Ready)
    }
}

/// One pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// Its name.
    pub name: PodName,
    /// Where its sidecar listens.
    pub address: SocketAddr,
    /// How far it is in its life.
    pub phase: PodPhase,
    /// Since when it is in that phase.
    pub since: Moment,
    /// How long the app took from exec to its first passed readiness probe.
    pub start_took: Option<std::time::Duration>,
}

/// How far a pod is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodPhase {
    /// Made, and its readiness probe has not passed yet, or fails now.
    Starting,
    /// Takes new requests.
    Ready,
    /// Gets no new request; ends when its last one has.
    Terminating,
}

/// What the autoscaler wants of one revision. Idempotent; the answer is the
/// next snapshot.
#[derive(Clone, Debug, PartialEq)]
pub struct Order {
    /// Of which revision.
    pub revision: RevisionId,
    /// How many pods there should be.
    pub wanted: u32,
    /// How requests should reach it.
    pub path: Path,
    /// Why, in a few words, for the platform's log.
    pub reason: &'static str,
    /// Pods to remove first when there are too many; unknown names are ignored.
    pub go_first: Vec<PodName>,
}

/// How a revision is reached where it has an activator port of its own. A
/// platform publishes it before the snapshot that has the revision's view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frontend {
    /// Tells a recreated revision from the deleted one of the same name.
    pub uid: Arc<str>,
    /// Every request on this activator port is for the revision.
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
