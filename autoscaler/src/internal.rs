//! What the workspace's crates need of this one beyond its public API. It may change in any release.

pub use crate::diagnostics::doze::DozeReport;
pub use crate::keda::server::serve as serve_keda;
pub use crate::scaler::task::{Links, run};
pub use crate::stats::grpc::intake::Intake;

use crate::Autoscaler;
use crate::diagnostics::explain::changes::Changes;
use crate::diagnostics::report::RevisionReport;
use crate::scaler::profiles::Profiles;
use crate::stats::grpc::{Access, Limits};
use plumbing::runtime::shutdown::Shutdown;
use policy::internal::backlog::Profile;
use policy::internal::{Order, ServiceSpec, Snapshot};
use policy::moment::Moment;
use policy::revision::RevisionId;
use policy::stat::StatBatch;
use std::io::{self, Read, Write};
use tokio::net::TcpListener;

/// Serves the gRPC stat port to the callers that `access` admits, until `shutdown` drains.
pub async fn serve_stats(listener: TcpListener, intake: Intake, limits: Limits, access: Access, shutdown: Shutdown) {
    crate::stats::grpc::accept(listener, intake, limits, access, shutdown).await;
}

/// Applies a snapshot. This and the next two functions let a caller drive the decisions with its own clock.
pub fn apply(autoscaler: &Autoscaler, snapshot: &Snapshot, now: Moment) {
    autoscaler.apply(snapshot, now);
}

/// Records stats, and returns the orders that pokes among them caused.
pub fn record_stats(autoscaler: &Autoscaler, batch: &StatBatch, now: Moment) -> Vec<Order> {
    autoscaler.record_stats(batch, now)
}

/// Evaluates every revision that is due.
pub fn evaluate_due(autoscaler: &Autoscaler, now: Moment) -> Vec<Order> {
    let mut orders = Vec::new();
    autoscaler.evaluate_due(usize::MAX, now, |order| orders.push(order));
    orders
}

/// The settings with which `explain` replays a service that was recorded with `recorded`.
pub fn changed(changes: &Changes, recorded: &ServiceSpec) -> ServiceSpec {
    changes.spec(recorded)
}

/// Set while the revision's last pod dozes.
pub fn doze(report: &RevisionReport) -> Option<&DozeReport> {
    report.doze.as_ref()
}

/// What has been learned of a revision.
pub fn profile(autoscaler: &Autoscaler, revision: &RevisionId) -> Profile {
    autoscaler.deciders.lock().get(revision).map(|decider| decider.backlog.profile()).unwrap_or_default()
}

pub fn write_profiles(autoscaler: &Autoscaler, to: &mut impl Write) -> io::Result<()> {
    let profiles = {
        let deciders = autoscaler.deciders.lock();
        let mut profiles = autoscaler.profiles.lock();
        profiles.update(&deciders);
        profiles.clone()
    };
    profiles.write(to)
}

/// Reads what [`write_profiles`] wrote. Call it before the first snapshot.
pub fn read_profiles(autoscaler: &Autoscaler, from: impl Read) -> io::Result<()> {
    *autoscaler.profiles.lock() = Profiles::read(from)?;
    Ok(())
}
