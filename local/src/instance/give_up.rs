//! Puts a service that cannot start to sleep, once its idle time has passed.
//!
//! The autoscaler gives a start the whole start timeout, since it may only be slow. The platform knows when it has
//! failed. Trying on would keep the service's dependencies awake for nobody.

use super::actions::{Action, Actions};
use autoscaler::diagnostics::report::RevisionReport;
use model::service::{ServiceView, Snapshot};
use model::settings::idle_time;
use std::sync::Arc;
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_secs(1);

fn is_failing(view: &ServiceView) -> bool {
    view.start_failure.is_some() && view.ready_pods().next().is_none()
}

fn is_wanted_by_nobody(report: &RevisionReport, view: &ServiceView) -> bool {
    let sleep = &report.sleep;
    let is_idle = sleep.last_used_seconds.is_some_and(|seconds| seconds >= idle_time(&view.spec).as_secs_f64());
    is_idle && report.status.wanted > Some(0) && sleep.kept_by.is_none() && !view.is_kept_awake
}

/// Sleeps while no service fails.
pub(crate) async fn run(actions: Actions) {
    let mut snapshots = actions.snapshots.clone();
    let has_failure = |snapshot: &Arc<Snapshot>| snapshot.revisions.values().any(|view| is_failing(view));
    while snapshots.wait_for(has_failure).await.is_ok() {
        let snapshot = snapshots.borrow().clone();
        for (id, view) in snapshot.revisions.iter().filter(|(_, view)| is_failing(view)) {
            if actions.autoscaler.report_of(id).is_some_and(|report| is_wanted_by_nobody(&report, view)) {
                actions.spawn(Action::Sleep, id.clone());
            }
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}
