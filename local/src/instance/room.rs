//! Makes room for a service that has no pod and cannot start one: an idle pod gives up its place, and a
//! terminating one does not keep held requests waiting for long.

use super::actions::{Action, Actions};
use platform::internal::process::Limit;
use plumbing::runtime::clock;
use policy::internal::{Pod, ServiceView};
use policy::moment::Moment;
use policy::revision::RevisionId;
use policy::signal::State;
use std::collections::BTreeMap;
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_millis(100);
/// How long a held request waits for the requests of a terminating pod, unless half its wait limit is less.
const PATIENCE: Duration = Duration::from_secs(15);
/// A busy lease is known only as load in the stats. That is above this, this long after the response that took it.
const LEASE_LOAD_MIN: f64 = 0.05;
const LEASE_SHOWS: Duration = Duration::from_secs(2);
/// After this, load in the stats no longer comes from the last request.
const REQUESTS_FADE: Duration = Duration::from_secs(6);

/// Sleeps while no revision lacks a pod.
pub(crate) async fn run(actions: Actions) {
    let mut limits = actions.pods.limits();
    while limits.wait_for(|limits| !limits.is_empty()).await.is_ok() {
        let snapshot = actions.world.borrow().clone();
        let limited = limits.borrow().clone();
        let view = |id| snapshot.revisions.get(id).filter(|view| staying(view) == 0);
        let stalled: Vec<_> = limited.iter().filter_map(|(id, limit)| Some((id, *limit, view(id)?))).collect();
        if !stalled.is_empty() {
            for load in actions.activator.load() {
                let Some((id, _, view)) = stalled.iter().find(|(id, ..)| **id == load.revision) else { continue };
                let patience = view.spec.wait_limit.map_or(PATIENCE, |limit| PATIENCE.min(limit / 2));
                if load.oldest_held_since.is_some_and(|since| clock::now().since(since) >= patience) {
                    let _ = actions.pods.abort_blockers(id).await;
                }
            }
            if stalled.iter().filter(|(_, limit, _)| *limit == Limit::MaxPods).count() > leaving(&actions) {
                evict(&actions).await;
            }
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

/// Whether a place is about to be free.
pub(super) fn is_expected(actions: &Actions) -> bool {
    leaving(actions) > 0 || least_recently_used(actions).is_some()
}

fn staying(view: &ServiceView) -> u32 {
    view.count(|pod| !pod.is_leaving())
}

fn leaving(actions: &Actions) -> usize {
    actions.world.borrow().revisions.values().map(|view| view.count(Pod::is_leaving) as usize).sum()
}

async fn evict(actions: &Actions) {
    let Some(Idle { id, pods, is_settled: true, .. }) = least_recently_used(actions) else { return };
    tracing::info!(revision = %id, "stopping an idle pod, because --max-pods is reached");
    if pods > 1 {
        let _ = actions.pods.shed(&id).await;
    } else {
        // The autoscaler must forget its load too, or it would ask for the place back.
        let actions = actions.clone();
        tokio::spawn(async move { actions.each(Action::Sleep, vec![id]).await });
    }
}

/// A revision that has no request, and can spare a pod.
struct Idle {
    id: RevisionId,
    pods: u32,
    /// `None` if its pods fail to start.
    used: Option<Moment>,
    /// Its stats show that it has no busy lease.
    is_settled: bool,
}

fn least_recently_used(actions: &Actions) -> Option<Idle> {
    let snapshot = actions.world.borrow().clone();
    let last_used = actions.activator.last_used();
    let reports = actions.autoscaler.report("brief").into_iter();
    let reports: BTreeMap<_, _> = reports.map(|report| (report.status.revision.clone(), report)).collect();
    let idle = |id: RevisionId| {
        let view = snapshot.revisions.get(&id)?;
        let report = reports.get(&id.to_string())?;
        // A pod that is starting has not had its turn yet, unless it keeps failing.
        let pods = if view.trouble.is_some() { staying(view) } else { view.count(Pod::takes_requests) };
        let since = view.pods.iter().map(|pod| pod.since).min().max(last_used.get(&id).copied());
        let used = if view.trouble.is_none() { since } else { None };
        let unused_for = used.map_or(Duration::MAX, |used| clock::now().since(used));
        let has_load = used.is_some() && report.concurrency > Some(LEASE_LOAD_MIN);
        let is_triggered =
            report.signals.iter().flat_map(|it| &it.sources).any(|it| it.state == State::Active.as_str());
        // Nothing shows whether a worker has a job.
        let is_busy = actions.pods.app(&id)?.worker || is_triggered || has_load && unused_for > REQUESTS_FADE;
        let is_settled = !has_load && unused_for >= LEASE_SHOWS;
        (pods > view.spec.bounds.min_scale.unsigned_abs() && !is_busy).then(|| Idle {
            id,
            pods: staying(view),
            used,
            is_settled,
        })
    };
    let unused = actions.activator.load().into_iter().filter(|load| load.held + load.in_flight == 0);
    unused.filter_map(|load| idle(load.revision)).min_by_key(|idle| idle.used)
}
