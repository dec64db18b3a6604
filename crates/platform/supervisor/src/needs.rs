//! Orders the starts and stops of revisions that need each other.

use crate::revision::Revision;
use crate::stop_order::{self, Member};
use model::revision::RevisionId;
use policy::scaling::needs::start;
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

/// The revisions that may stop now, during the shutdown.
pub(super) fn due_to_stop(revisions: &Revisions) -> BTreeSet<RevisionId> {
    let (running, idle): (Vec<_>, Vec<_>) = revisions.iter().partition(|(_, revision)| revision.len() > 0);
    let members = Vec::from_iter(running.iter().map(|(_, revision)| Member::of(&revision.app)));
    let due = running.into_iter().zip(stop_order::due(&Vec::from_iter(&members))).filter(|(_, is_due)| *is_due);
    due.map(|(entry, _)| entry).chain(idle).map(|(id, _)| id.clone()).collect()
}
