//! Keeps an app that has exited with 0 down until a request needs it.

use super::actions::{Action, Actions};
use model::revision::RevisionId;
use std::collections::BTreeMap;
use std::time::Duration;
use supervisor::control::Limit;

const CHECK_EVERY: Duration = Duration::from_millis(20);

/// Sleeps while no app has exited.
pub(crate) async fn run(actions: Actions) {
    let mut limits = actions.pods.limits();
    let exited = |limits: &BTreeMap<RevisionId, Limit>| -> Vec<RevisionId> {
        limits.iter().filter(|(_, limit)| **limit == Limit::Exited).map(|(id, _)| id.clone()).collect()
    };
    while let Ok(ids) = limits.wait_for(|limits| !exited(limits).is_empty()).await.map(|limits| exited(&limits)) {
        for load in actions.activator.load().into_iter().filter(|load| ids.contains(&load.revision)) {
            let Ok(view) = actions.view(&load.revision) else { continue };
            let has_other_pods = view.pods.iter().any(|pod| !pod.is_leaving());
            let is_needed = load.held > 0 || has_other_pods && load.in_flight > 0;
            let must_run = view.spec.bounds.min_scale > 0 || actions.autoscaler.needed_by(&load.revision).is_some();
            if is_needed || must_run {
                let _ = actions.pods.resume(&load.revision).await;
            } else if !has_other_pods {
                // The autoscaler must forget the load too, or it would keep asking for the pod.
                actions.spawn(Action::Sleep, load.revision);
            }
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}
