//! Tells each decider what its dependants need of it, and has the decider evaluated when that need changes.

#[cfg(test)]
mod tests;

use super::Autoscaler;
use super::decider::Input;
use super::deciders::Deciders;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Order;
use std::sync::Arc;

impl Autoscaler {
    /// Evaluates the revisions whose need has changed, and adds their orders to `orders`. A service that wakes and its
    /// dependencies are thus ordered together.
    pub(super) fn evaluate_dependencies(&self, deciders: &mut Deciders, orders: &mut Vec<Order>, now: Moment) {
        for id in self.update_needs(deciders, now) {
            let Some(decider) = deciders.get_mut(&id) else { continue };
            let effect = self.apply_input(decider, &Input::Due, now);
            orders.extend(deciders.settle(effect));
        }
        // A dependency may have gone idle in its evaluation, which changes the needs again.
        self.schedule_dependencies(deciders, now);
    }

    /// Makes the revisions whose need has changed due before all others.
    pub(super) fn schedule_dependencies(&self, deciders: &mut Deciders, now: Moment) {
        for id in self.update_needs(deciders, now) {
            deciders.make_due(&id);
            self.work_due.notify_one();
        }
    }

    /// Gives each decider its new need, if that has changed. Returns the revisions of those deciders.
    fn update_needs(&self, deciders: &mut Deciders, now: Moment) -> Vec<RevisionId> {
        let changed = deciders.recompute_stale_needs();
        for (id, need) in &changed {
            if let Some(decider) = deciders.get_mut(id) {
                self.tap.apply(decider, &Input::Need(need), now);
            }
        }
        changed.into_iter().map(|(id, _)| id).collect()
    }

    /// Returns the service that keeps a revision from zero, if there is one.
    pub fn needed_by(&self, revision: &RevisionId) -> Option<Arc<str>> {
        self.deciders.lock().get(revision)?.needs.need.by().cloned()
    }
}
