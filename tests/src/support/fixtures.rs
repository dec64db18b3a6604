//! Snapshots and stats with defaults for what a test does not care about.

use super::NEVER;
use model::moment::Moment;
use model::revision::{Aggregation, Bounds, RevisionId, ScaleSpec, Timeouts, WindowSpec};
use model::stat::{Stat, StatBatch};
use model::world::{Network, Path, Routes};
use policy::revision::RevisionSpec;
use policy::world::{Pod, PodPhase, RevisionView, Snapshot};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// For timestamps that do not matter.
pub const EPOCH: Moment = Moment::from_unix_millis(0);

/// Timeouts that no test reaches by accident.
pub const LONG_TIMEOUTS: Timeouts = Timeouts { total: NEVER, response_start: None, idle: None, upgrade: None };

/// A revision in the namespace `default`.
pub fn id(name: &str) -> RevisionId {
    RevisionId::new("default", name)
}

/// A spec with Knative's defaults and this concurrency limit.
pub fn spec(limit: u32) -> RevisionSpec {
    let seconds = Duration::from_secs;
    RevisionSpec {
        service: "svc".into(),
        configuration: "svc".into(),
        container_concurrency: limit,
        timeouts: LONG_TIMEOUTS,
        scale: ScaleSpec { initial_scale: 0, activation_scale: 1, ..ScaleSpec::KNATIVE },
        windows: WindowSpec { stable: seconds(60), panic: seconds(6), aggregation: Aggregation::Linear },
        bounds: Bounds {
            min_scale: 0,
            max_scale: 10,
            scale_to_zero: true,
            grace: seconds(0),
            retention: seconds(0),
            progress_deadline: seconds(60),
        },
    }
}

/// A ready pod.
pub fn pod(name: &str, address: SocketAddr) -> Pod {
    Pod { name: name.into(), address, phase: PodPhase::Ready, since: EPOCH, start_took: None }
}

/// A revision whose requests go through the activator.
pub fn view(spec: RevisionSpec, pods: impl IntoIterator<Item = Pod>) -> RevisionView {
    let (spec, pods, network) = (Arc::new(spec), pods.into_iter().collect(), Network::default());
    RevisionView { spec, pods, path: Path::Activator, path_since: EPOCH, trouble: None, without_room: 0, network }
}

/// Version 1 of these revisions. Each has the host `NAME.example`.
pub fn snapshot(revisions: impl IntoIterator<Item = (RevisionId, RevisionView)>) -> Snapshot {
    let revisions: std::collections::BTreeMap<_, _> =
        revisions.into_iter().map(|(id, view)| (id, Arc::new(view))).collect();
    let hosts = revisions.keys().map(|id| (format!("{}.example", id.name).into(), id.clone())).collect();
    Snapshot { version: 1, revisions, routes: Routes { hosts, fallback: None } }
}

/// A stat without proxied requests.
pub fn stat(pod: &str, average_concurrency: f64, request_count: f64) -> Stat {
    Stat {
        pod_name: pod.into(),
        average_concurrency,
        average_proxied_concurrency: 0.0,
        request_count,
        proxied_request_count: 0.0,
    }
}

/// An activator's report on one revision. Tests tell reports apart by `count`.
pub fn batch(count: f64, revision: &str, poke: bool) -> StatBatch {
    StatBatch { at: runtime::clock::now(), stats: vec![(id(revision), stat("activator-1", 1.0, count))], poke }
}
