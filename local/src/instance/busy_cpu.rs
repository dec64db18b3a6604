//! Marks the pods that use more CPU than their service's `busy-cpu`, which keeps the service awake.

use super::actions::Actions;
use crate::signals::usage::{self, Histories};
use model::service::{PodName, ServiceView, Snapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use supervisor::PodProcess;

const SAMPLE_EVERY: Duration = Duration::from_millis(500);

/// Sleeps while no such service has a pod.
pub(crate) async fn run(actions: Actions) {
    let mut snapshots = actions.snapshots.clone();
    let is_watched = |view: &ServiceView| view.spec.busy_cpu > 0.0 && !view.pods.is_empty();
    let any_is_watched = |snapshot: &Arc<Snapshot>| snapshot.revisions.values().any(|view| is_watched(view));
    let mut histories = Histories::new();
    let mut busy = BTreeSet::new();
    while !histories.is_empty() || snapshots.wait_for(any_is_watched).await.is_ok() {
        let snapshot = snapshots.borrow().clone();
        let mut processes: Vec<PodProcess> = Vec::new();
        let mut thresholds: BTreeMap<PodName, f64> = BTreeMap::new();
        for (id, view) in snapshot.revisions.iter().filter(|(_, view)| is_watched(view)) {
            processes.extend(actions.pods.processes(id));
            thresholds.extend(view.pods.iter().map(|pod| (pod.name.clone(), view.spec.busy_cpu)));
        }
        let sampled = tokio::task::spawn_blocking(move || usage::advance(histories, processes, false));
        histories = sampled.await.unwrap_or_default();
        let now_busy = histories.iter().filter_map(|((pod, _), history)| {
            let percent = usage::cores(history)? * 100.0;
            (percent > *thresholds.get(pod)?).then(|| pod.clone())
        });
        let was_busy = std::mem::replace(&mut busy, now_busy.collect());
        for pod in was_busy.union(&busy) {
            if let Some(activity) = actions.activities.of(pod) {
                activity.set_uses_cpu(busy.contains(pod));
            }
        }
        tokio::time::sleep(SAMPLE_EVERY).await;
    }
}
