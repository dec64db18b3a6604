//! Passes the settings and the readings of CPU, memory and triggers to the deciders.

#[cfg(test)]
mod tests;

use super::Autoscaler;
use super::decider::Input;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::RevisionId;
use policy::signal::{Reading, SignalSpec, Signals};
use std::sync::Arc;

impl Autoscaler {
    /// Sets or clears a revision's signals. They stay until they are cleared, even while no
    /// snapshot lists the revision. Strict mode ignores them.
    ///
    /// Call this before publishing the revision, or its first decision will see only requests.
    pub fn set_signals(&self, revision: &RevisionId, spec: Option<Arc<SignalSpec>>, now: Moment) {
        if self.config.compat == Compat::Strict {
            return;
        }
        let mut deciders = self.deciders.lock();
        if let Some(decider) = deciders.get_mut(revision) {
            let current = decider.signals.as_ref().map(|signals| &signals.spec);
            if current != spec.as_ref() {
                self.tap.apply(decider, &Input::Signals(spec.as_ref()), now);
            }
            return;
        }
        // The revision has no decider, so its signals are kept aside until it gets one.
        let Some(spec) = spec else {
            deciders.unclaimed_signals.remove(revision);
            return;
        };
        if let Some(signals) = deciders.unclaimed_signals.get_mut(revision) {
            signals.configure(spec, now);
        } else {
            deciders.unclaimed_signals.insert(revision.clone(), Signals::new(spec, now).into());
        }
    }

    /// Stores a reading for the next decision. A reading that wakes the revision makes it due at once.
    /// [`crate::run`] then evaluates it, while a simulation must call [`Autoscaler::evaluate_due`].
    pub fn observe(&self, revision: &RevisionId, reading: &Reading, now: Moment) {
        let mut deciders = self.deciders.lock();
        if let Some(signals) = deciders.unclaimed_signals.get_mut(revision) {
            let ready_pods = 0;
            signals.observe(reading, ready_pods, now);
            return;
        }
        let Some(decider) = deciders.get_mut(revision) else { return };
        if decider.signals.is_none() {
            return;
        }
        let was_woken = decider.is_woken_by_trigger(now);
        self.tap.apply(decider, &Input::Reading(reading), now);
        if !was_woken && decider.is_woken_by_trigger(now) {
            deciders.make_due(revision);
            self.work_due.notify_one();
        }
    }
}
