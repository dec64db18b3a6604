//! Creates, replaces and removes the deciders as the platform's revisions change.

use super::Autoscaler;
use super::decider::{Decider, Input};
use super::deciders::Deciders;
use super::profiles::Profiles;
use crate::stats::forward::Owners;
use model::moment::Moment;
use model::profile::Profile;
use model::revision::RevisionId;
use model::service::{Path, ServiceView, Snapshot};
use policy::scaling::active::{Active, Activity, Idle};
use policy::scaling::capacity;
use policy::scaling::reconciler::Takeover;
use std::sync::Arc;

impl Autoscaler {
    /// Adds, updates and removes deciders to match a snapshot. New deciders are due immediately.
    ///
    /// The decision loop calls this method, and a simulation calls it with its own clock.
    pub fn apply(&self, snapshot: &Snapshot, now: Moment) {
        let owners = self.owners.as_ref().map(|owners| owners.borrow().clone());
        let owners = owners.as_deref();
        let owned = snapshot.revisions.iter().filter(|(id, _)| is_owned(id, owners));
        let mut deciders = self.deciders.lock();
        let mut profiles = self.profiles.lock();

        let has_same_count = owned.clone().count() == deciders.iter().count();
        let changed: Vec<_> = owned
            .filter(|(id, view)| !deciders.get(id).is_some_and(|decider| Arc::ptr_eq(view, &decider.view)))
            .collect();
        let has_same_revisions = has_same_count && changed.iter().all(|(id, _)| deciders.get(id).is_some());
        if !has_same_revisions {
            // A new decider starts with what its predecessors have learned, even if they are about to be removed.
            profiles.update(&deciders);
            deciders.retain(|id| {
                let stays = snapshot.revisions.contains_key(id) && is_owned(id, owners);
                if !stays {
                    self.tap.record_removal(id, now);
                }
                stays
            });
        }

        // A view's `needs` lists the revision's dependencies, and its `held_by` names a dependant outside the snapshot.
        let mut needs_changed = false;
        let mut held_by_changed = false;
        for (id, view) in changed {
            let Some(decider) = deciders.get_mut(id) else {
                held_by_changed |= view.held_by.is_some();
                self.add_decider(&mut deciders, &profiles, id, view, now);
                continue;
            };
            needs_changed |= view.needs != decider.view.needs;
            held_by_changed |= view.held_by != decider.view.held_by;
            self.tap.apply(decider, &Input::View(view), now);
        }

        if needs_changed || !has_same_revisions {
            deciders.rebuild_graph();
        }
        if held_by_changed {
            deciders.expire_holds();
        }
        // Any new view may have changed a dependant's state.
        deciders.expire_needs();
        self.schedule_dependencies(&mut deciders, now);
        deciders.trim_histories();
    }

    /// Adds the decider of a new revision, with the signals, profile, state and history that are known of it.
    fn add_decider(
        &self,
        deciders: &mut Deciders,
        profiles: &Profiles,
        id: &RevisionId,
        view: &Arc<ServiceView>,
        now: Moment,
    ) {
        let mut decider = Decider::new(id.clone(), view.clone(), &self.config, now);
        let is_worker = false;
        if let Some(conflict) = capacity::conflict(&view.spec, is_worker, self.config.compat) {
            tracing::warn!(revision = %id, "learn-capacity has no effect: {conflict}");
        }
        decider.signals = deciders.unclaimed_signals.remove(id);
        let profile = profiles.get(&decider).or(view.profile);
        decider.backlog.assume(profile);
        let has_resumed = self.resume(&mut decider, now);
        // A replay can create only a blank decider. Any other is recorded by a checkpoint before its first input.
        let is_blank = !has_resumed && decider.signals.is_none() && profile == Profile::default();
        if is_blank {
            self.tap.record_creation(&decider, now);
        }
        if let Some(history) = deciders.unclaimed_histories.remove(id) {
            decider.history = history;
        }
        deciders.insert(id.clone(), decider);
    }

    /// Gives a new decider the state that an earlier autoscaler left. Returns false if there is none.
    fn resume(&self, decider: &mut Decider, now: Moment) -> bool {
        let takeover = self.reconciler.as_ref().and_then(|reconciler| reconciler.takeover(&decider.id));
        let mut saved_states = self.saved.lock();
        match (takeover, saved_states.remove(&decider.id)) {
            (Some(takeover), _) => decider.take_over(&takeover, now),
            (None, Some(saved)) => decider.restore(&saved, now),
            (None, None) => return false,
        }
        true
    }

    /// Forgets the load of a revision whose pods were stopped by hand, and leaves the revision idle. Its
    /// history and its signals stay, so an active trigger wakes it again.
    pub fn reset(&self, revision: &RevisionId, now: Moment) {
        let mut deciders = self.deciders.lock();
        let Some(old) = deciders.get_mut(revision) else { return };
        // A recording shows a reset as a removal, followed by a checkpoint of the new decider.
        self.tap.record_removal(revision, now);
        let mut new = Decider::new(revision.clone(), old.view.clone(), &self.config, now);

        // The new decider counts as idle for so long that no retention period, doze or grace period keeps a pod.
        let spec = &old.view.spec;
        let idle_for = spec.bounds.retention.saturating_add(spec.doze).max(spec.bounds.grace);
        let is_initialized = true;
        let activity = Activity::restore(Active::No(Idle::NoTraffic), now - idle_for, is_initialized);
        new.take_over(&Takeover { activity, path: Path::Activator, replicas: 0 }, now);

        new.serial = old.serial;
        new.decisions = old.decisions;
        new.history = std::mem::take(&mut old.history);
        new.backlog.assume(old.backlog.profile());
        new.signals = old.release_signals();
        new.evaluations = old.evaluations.take();
        new.needs.need = old.needs.need.clone();
        new.last_used = old.last_used;
        std::mem::swap(&mut new.wakes, &mut old.wakes);
        new.wakes.put_to_sleep();
        *old = new;

        deciders.make_due(revision);
        deciders.expire_needs();
        self.schedule_dependencies(&mut deciders, now);
        self.work_due.notify_one();
    }
}

/// Whether this replica scales the revision. Without `owners`, there is only one replica.
fn is_owned(id: &RevisionId, owners: Option<&Owners>) -> bool {
    owners.is_none_or(|owners| owners.are_here(id))
}
