//! Snapshots and stats with defaults for what a test does not care about.

use super::NEVER;
use model::moment::Moment;
use model::revision::{Aggregation, Bounds, RevisionId, ScaleSpec, Timeouts, WindowSpec};
use model::service::{Pod, PodState, Routes, ServiceSpec, ServiceView, Snapshot};
use model::stat::{Stat, StatBatch};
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
pub fn spec(limit: u32) -> ServiceSpec {
    let seconds = Duration::from_secs;
    ServiceSpec {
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
        has_target: true,
        ..ServiceSpec::named("svc")
    }
}

/// A ready pod.
pub fn pod(name: &str, address: SocketAddr) -> Pod {
    Pod::new(name.into(), address, PodState::Ready, EPOCH)
}

/// A revision whose requests go through the activator.
pub fn view(spec: ServiceSpec, pods: impl IntoIterator<Item = Pod>) -> ServiceView {
    ServiceView { pods: pods.into_iter().collect(), ..ServiceView::new(Arc::new(spec), EPOCH) }
}

/// Version 1 of these revisions. Each has the host `NAME.example`.
pub fn snapshot(revisions: impl IntoIterator<Item = (RevisionId, ServiceView)>) -> Snapshot {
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
