//! Makes room for a service that has no pod and cannot start one: an idle pod gives up its place, and a
//! terminating one does not keep held requests waiting for long.

use super::actions::{Action, Actions};
use platform::internal::process::Limit;
use plumbing::runtime::clock;
use policy::internal::{Pod, ServiceView};
use policy::revision::RevisionId;
use policy::signal::State;
use std::collections::BTreeSet;
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_millis(100);
/// How long a held request waits for the requests of a terminating pod, unless half its wait limit is less.
const PATIENCE: Duration = Duration::from_secs(15);

/// Sleeps while no revision lacks a pod.
pub(crate) async fn run(actions: Actions) {
    let mut limits = actions.pods.limits();
    while limits.wait_for(|limits| !limits.is_empty()).await.is_ok() {
        let (snapshot, limited) = (actions.world.borrow().clone(), limits.borrow().clone());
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
    let Some((id, pods)) = least_recently_used(actions) else { return };
    tracing::info!(revision = %id, "stopping an idle pod, because --max-pods is reached");
    if pods > 1 {
        let _ = actions.pods.shed(&id).await;
    } else {
        // The autoscaler must forget its load too, or it would ask for the place back.
        let actions = actions.clone();
        tokio::spawn(async move { actions.each(Action::Sleep, vec![id]).await });
    }
}

/// The idle revision that can spare a pod and was used longest ago, or fails to start, with its number of pods.
fn least_recently_used(actions: &Actions) -> Option<(RevisionId, u32)> {
    let (snapshot, last_used) = (actions.world.borrow().clone(), activator::internal::last_used(&actions.activator));
    let loads = actions.activator.load().into_iter().filter(|load| load.held + load.in_flight > 0);
    let mut busy: BTreeSet<String> = loads.map(|load| load.revision.to_string()).collect();
    for report in actions.autoscaler.report("brief") {
        if report.signals.iter().flat_map(|it| &it.sources).any(|source| source.state == State::Active.as_str()) {
            busy.insert(report.status.revision);
        }
    }
    let idle = snapshot.revisions.iter().filter(|(id, view)| {
        // Nothing shows whether a worker has a job.
        let is_server = actions.pods.app(id).is_some_and(|app| !app.worker);
        // A pod that is starting has not had its turn yet, unless it keeps failing.
        let pods = if view.trouble.is_some() { staying(view) } else { view.count(Pod::takes_requests) };
        pods > view.spec.bounds.min_scale.unsigned_abs() && is_server && !busy.contains(&id.to_string())
    });
    let used = |(id, view): &(&RevisionId, &std::sync::Arc<ServiceView>)| {
        (view.trouble.is_none(), view.pods.iter().map(|pod| pod.since).min().max(last_used.get(*id).copied()))
    };
    idle.min_by_key(used).map(|(id, view)| (id.clone(), staying(view)))
}
