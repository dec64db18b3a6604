//! Finds the dependencies that keep a service's first pod from starting, because they are not ready or cannot start.
//!
//! Each function looks dependencies up with its argument `find`. Zeroscale does not start a dependency that `find`
//! does not know, so no pod waits for such a dependency.

use model::revision::RevisionId;
use model::service::{Dependency, StartFailureKind};
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

/// How far a revision's start has come, as its platform sees it.
#[derive(Clone, Debug)]
pub struct Progress {
    /// The name under which other services list the revision in their needs.
    pub name: Arc<str>,
    pub needs: Arc<[Dependency]>,
    /// Whether the revision has a pod that is not terminating.
    pub has_started: bool,
    pub is_ready: bool,
    /// Why the revision's own pods do not start, as a kind and a message.
    pub failure: Option<(StartFailureKind, String)>,
}

/// Returns the names of the dependencies that the revision's first pod waits for.
pub fn waiting_for(revision: &Progress, find: impl Fn(&RevisionId) -> Option<Progress>) -> Vec<Arc<str>> {
    let unready = awaited(revision).filter_map(find).filter(|dependency| !dependency.is_ready);
    unready.map(|dependency| dependency.name).collect()
}

/// Returns why the revision cannot start. The message names the dependency that is the likely cause, if there is one.
///
/// A dependency that is not awaited may be optional. It is therefore blamed only if the revision's own pods fail too.
pub fn failure(
    revision: &Progress,
    find: impl Fn(&RevisionId) -> Option<Progress>,
) -> Option<(StartFailureKind, String)> {
    let Some((kind, own_message)) = &revision.failure else {
        let cause = awaited_failure(revision, &find)?;
        return Some((StartFailureKind::StartFailed, cause));
    };
    let dependencies = revision.needs.iter().filter_map(|dependency| find(&dependency.revision));
    let unready: Vec<_> = dependencies.filter(|dependency| !dependency.is_ready).collect();
    if let Some(cause) = unready.iter().find_map(describe_failure) {
        return Some((StartFailureKind::StartFailed, cause));
    }
    let message = match unready.first() {
        Some(dependency) => format!("it needs {}, which is not ready; {own_message}", dependency.name),
        None => own_message.clone(),
    };
    Some((*kind, message))
}

/// Describes the nearest failure among the dependencies that the revision waits for, directly or indirectly.
fn awaited_failure(revision: &Progress, find: impl Fn(&RevisionId) -> Option<Progress>) -> Option<String> {
    let mut visited = HashSet::new();
    let mut queue: VecDeque<_> = awaited(revision).cloned().collect();
    while let Some(id) = queue.pop_front() {
        let Some(dependency) = find(&id) else { continue };
        if dependency.is_ready {
            continue;
        }
        if let Some(cause) = describe_failure(&dependency) {
            return Some(cause);
        }
        for next in awaited(&dependency) {
            if visited.insert(next.clone()) {
                queue.push_back(next.clone());
            }
        }
    }
    None
}

/// Returns the message for a dependant, if `dependency` cannot start.
fn describe_failure(dependency: &Progress) -> Option<String> {
    let (_, cause) = dependency.failure.as_ref()?;
    Some(format!("it needs {}, which cannot start: {cause}", dependency.name))
}

/// Returns the dependencies that the revision waits for. Only its first pod waits, so there are none once it has a pod.
fn awaited(revision: &Progress) -> impl Iterator<Item = &RevisionId> {
    let needs = if revision.has_started { &[] } else { &revision.needs[..] };
    needs.iter().filter(|dependency| dependency.is_awaited).map(|dependency| &dependency.revision)
}
