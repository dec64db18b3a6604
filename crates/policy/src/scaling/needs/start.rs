//! What keeps a service's first pod from starting: a dependency that is not ready, or that cannot start.
//!
//! Each function looks dependencies up with `find`. One that it does not find is not Zeroscale's to start, so
//! nothing waits for it.

use model::revision::RevisionId;
use model::service::Dependency;
use model::world::TroubleKind;
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

/// How far a revision has come, as its platform sees it.
#[derive(Clone, Debug)]
pub struct Progress {
    /// The name by which others need it.
    pub name: Arc<str>,
    pub needs: Arc<[Dependency]>,
    /// It has a pod that is not terminating.
    pub has_started: bool,
    pub is_ready: bool,
    /// Why its own pods do not start.
    pub failure: Option<(TroubleKind, String)>,
}

/// The names of the dependencies that the revision's first pod waits for.
pub fn waiting_for(revision: &Progress, find: impl Fn(&RevisionId) -> Option<Progress>) -> Vec<Arc<str>> {
    let unready = awaited(revision).filter_map(find).filter(|dependency| !dependency.is_ready);
    unready.map(|dependency| dependency.name).collect()
}

/// Why the revision has no ready pod, with the dependency that is the likely cause.
///
/// A dependency that is not awaited may be optional, so its failure alone fails no request.
pub fn failure(revision: &Progress, find: impl Fn(&RevisionId) -> Option<Progress>) -> Option<(TroubleKind, String)> {
    let Some((kind, own)) = &revision.failure else {
        return Some((TroubleKind::StartFailed, awaited_failure(revision, &find)?));
    };
    let dependencies = revision.needs.iter().filter_map(|dependency| find(&dependency.revision));
    let unready: Vec<_> = dependencies.filter(|dependency| !dependency.is_ready).collect();
    if let Some(cause) = unready.iter().find_map(cannot_start) {
        return Some((TroubleKind::StartFailed, cause));
    }
    let hint = unready.first().map(|dependency| format!("it needs {}, which is not ready; ", dependency.name));
    Some((*kind, hint.unwrap_or_default() + own))
}

/// The nearest failure among what the revision waits for, and what that waits for in turn.
fn awaited_failure(revision: &Progress, find: impl Fn(&RevisionId) -> Option<Progress>) -> Option<String> {
    let mut seen = HashSet::new();
    let mut queue: VecDeque<_> = awaited(revision).cloned().collect();
    while let Some(id) = queue.pop_front() {
        let Some(dependency) = find(&id).filter(|dependency| !dependency.is_ready) else { continue };
        if let Some(cause) = cannot_start(&dependency) {
            return Some(cause);
        }
        queue.extend(awaited(&dependency).filter(|next| seen.insert((*next).clone())).cloned());
    }
    None
}

fn cannot_start(dependency: &Progress) -> Option<String> {
    let (_, cause) = dependency.failure.as_ref()?;
    Some(format!("it needs {}, which cannot start: {cause}", dependency.name))
}

/// Empty once the revision has a pod: only the first one waits.
fn awaited(revision: &Progress) -> impl Iterator<Item = &RevisionId> {
    let needs = if revision.has_started { &[] } else { &revision.needs[..] };
    needs.iter().filter(|dependency| dependency.is_awaited).map(|dependency| &dependency.revision)
}
