//! How a revision's demand reaches the deciders of its dependencies.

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
    /// Evaluates the revisions whose need has changed, so that their orders go with the wake-up that caused it.
    pub(super) fn evaluate_dependencies(&self, deciders: &mut Deciders, orders: &mut Vec<Order>, now: Moment) {
        for id in self.pass_needs(deciders, now) {
            let Some(decider) = deciders.get_mut(&id) else { continue };
            let effect = self.pass(decider, &Input::Due, now);
            orders.extend(deciders.order(effect));
        }
        // One of them may have gone idle in that evaluation.
        self.schedule_dependencies(deciders, now);
    }

    /// Makes the revisions whose need has changed due before all others.
    pub(super) fn schedule_dependencies(&self, deciders: &mut Deciders, now: Moment) {
        for id in self.pass_needs(deciders, now) {
            deciders.again(&id);
            self.work_due.notify_one();
        }
    }

    /// Returns the revisions whose need has changed.
    fn pass_needs(&self, deciders: &mut Deciders, now: Moment) -> Vec<RevisionId> {
        let changed = deciders.changed_needs();
        for (id, need) in &changed {
            if let Some(decider) = deciders.get_mut(id) {
                self.tap.pass(decider, &Input::Need(need), now);
            }
        }
        changed.into_iter().map(|(id, _)| id).collect()
    }

    /// The service that keeps a revision from zero, if one does.
    #[doc(hidden)]
    pub fn needed_by(&self, revision: &RevisionId) -> Option<Arc<str>> {
        self.deciders.lock().get(revision)?.needs.need.by().cloned()
    }
}
