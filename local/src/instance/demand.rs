//! Tells what a request or a command has asked for from what the instance does of its own accord.

use super::actions::{Action, Actions};
use model::revision::RevisionId;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use supervisor::config::App;
use tokio_util::sync::CancellationToken;

/// An action of a user.
pub(super) struct Command {
    action: Action,
    revisions: Vec<RevisionId>,
    /// Cancelled when a later command takes its place.
    pub(super) overruled: CancellationToken,
}

/// The commands in progress.
#[derive(Clone, Default)]
pub(crate) struct Commands(Arc<Mutex<Vec<Weak<Command>>>>);

impl Commands {
    /// The command counts until the result is dropped.
    pub(super) fn begin(&self, action: Action, revisions: Vec<RevisionId>) -> Arc<Command> {
        let command = Arc::new(Command { action, revisions, overruled: CancellationToken::new() });
        let mut all = self.0.lock();
        all.retain(|earlier| earlier.strong_count() > 0);
        all.push(Arc::downgrade(&command));
        command
    }

    /// Ends the commands that wait for this revision to wake.
    pub(super) fn overrule_wakes(&self, id: &RevisionId) {
        let wakes = self.with(&[Action::Wake]);
        wakes.iter().filter(|wake| wake.revisions.contains(id)).for_each(|wake| wake.overruled.cancel());
    }

    fn revisions(&self, actions: &[Action]) -> Vec<RevisionId> {
        self.with(actions).iter().flat_map(|command| command.revisions.clone()).collect()
    }

    fn with(&self, actions: &[Action]) -> Vec<Arc<Command>> {
        self.0.lock().iter().filter_map(Weak::upgrade).filter(|command| actions.contains(&command.action)).collect()
    }
}

#[cfg_attr(not(feature = "compose"), expect(dead_code, reason = "only containers have another owner"))]
impl Actions {
    /// Whether a held request or a command waits for this revision, or for one that needs it.
    pub(crate) fn is_asked_for(&self, id: &RevisionId) -> bool {
        self.asked_for().contains(id)
    }

    /// All revisions for which [`Actions::is_asked_for`] holds.
    pub(super) fn asked_for(&self) -> BTreeSet<RevisionId> {
        let snapshot = self.snapshots.borrow().clone();
        let mut pending = self.commands.revisions(&[Action::Wake, Action::Restart]);
        pending.extend(self.activator.load().into_iter().filter(|load| load.held > 0).map(|load| load.revision));
        let mut asked = BTreeSet::new();
        while let Some(next) = pending.pop() {
            if let Some(view) = snapshot.revisions.get(&next)
                && asked.insert(next)
            {
                pending.extend(view.needs.iter().map(|need| need.revision.clone()));
            }
        }
        asked
    }

    /// Whether a command stops this revision's pods.
    pub(crate) fn is_told_to_stop(&self, id: &RevisionId) -> bool {
        self.commands.revisions(&[Action::Sleep, Action::ForceSleep, Action::Restart]).contains(id)
    }

    /// Whether an edit has replaced or removed this revision.
    pub(crate) fn is_superseded(&self, id: &RevisionId) -> bool {
        self.pods
            .app(id)
            .is_none_or(|app| app.standby || !self.overview.borrow().services.contains_key(&*app.spec.service))
    }

    /// The revision that runs a Compose service's container.
    pub(crate) fn container_app(&self, project: &str, service: &str) -> Option<Arc<App>> {
        let snapshot = self.snapshots.borrow().clone();
        let mut apps = snapshot.revisions.keys().rev().filter_map(|id| self.pods.app(id));
        apps.find(|app| {
            let is_its = app
                .container
                .as_ref()
                .is_some_and(|container| container.project == project && container.service == service);
            is_its && !self.is_superseded(&app.revision)
        })
    }
}
