//! Orders the starts and stops of revisions that need each other.

use crate::control::Registry;
use crate::revision::Revision;
use crate::stop_order::{self, Member};
use model::revision::RevisionId;
use model::service::StartFailureKind;
use policy::scaling::needs::start::{self, Progress};
use std::collections::{BTreeMap, BTreeSet};

type Revisions = BTreeMap<RevisionId, Revision>;

/// Notes which revisions wait for a dependency, and which of them fail because of one.
pub(super) fn mark(revisions: &mut Revisions) {
    let find = |id: &RevisionId| revisions.get(id).map(Revision::progress);
    // The search for a failure follows whole chains, so it is skipped while there is none.
    let has_failure = revisions.values().any(Revision::has_failed);
    let state_of = |revision: &Revision| {
        if revision.app.needs.is_empty() {
            return (false, None);
        }
        let progress = revision.progress();
        let failure = if has_failure { start::failure(&progress, find) } else { None };
        (!start::waiting_for(&progress, find).is_empty(), failure)
    };
    let states: Vec<_> = revisions.values().map(state_of).collect();
    for (revision, (is_waiting, failure)) in revisions.values_mut().zip(states) {
        revision.is_waiting = is_waiting;
        revision.failure_with_needs = failure;
    }
}

/// See [`crate::control::Control::failed_starts`].
pub(super) fn failed_starts(registry: &Registry) -> BTreeMap<RevisionId, String> {
    if registry.histories.values().all(|history| history.failed_start.is_none()) {
        return BTreeMap::new();
    }
    let started = BTreeSet::from_iter(registry.started.values().map(|pod| &pod.revision));
    let progress = |id: &RevisionId| {
        // A revision on standby is not the one that starts next.
        let app = registry.apps.get(id).filter(|app| !app.standby)?;
        let text = registry.histories.get(id).and_then(|history| history.failed_start.clone());
        Some(Progress {
            name: app.spec.service.clone(),
            needs: app.needs.clone(),
            has_started: started.contains(id),
            is_ready: started.contains(id),
            failure: text.map(|text| (StartFailureKind::StartFailed, text)),
        })
    };
    let cause = |id: &RevisionId| {
        let own = progress(id).filter(|own| !own.is_ready)?;
        // A dependency that has only gone to sleep since is not to blame.
        let find = |id: &RevisionId| progress(id).filter(|other| own.failure.is_none() || other.failure.is_some());
        start::failure(&own, find).map(|(_, text)| (id.clone(), text))
    };
    registry.apps.keys().filter_map(cause).collect()
}

/// The revisions that may stop now, during the shutdown.
pub(super) fn due_to_stop(revisions: &Revisions) -> BTreeSet<RevisionId> {
    let (running, idle): (Vec<_>, Vec<_>) = revisions.iter().partition(|(_, revision)| revision.len() > 0);
    let members = Vec::from_iter(running.iter().map(|(_, revision)| Member::of(&revision.app)));
    let due = running.into_iter().zip(stop_order::due(&Vec::from_iter(&members))).filter(|(_, is_due)| *is_due);
    due.map(|(entry, _)| entry).chain(idle).map(|(id, _)| id.clone()).collect()
}
